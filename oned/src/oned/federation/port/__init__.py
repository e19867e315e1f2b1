"""The federation's port: HTTP between the leaders of zones, with mutual TLS.

- ``wire``: paths, encoding, and TLS contexts that trust only pinned certificates
- ``server``: accepts requests, and knows which zone sent each
- ``client``: finds another zone's leader, and calls it
- ``service``: runs both while this server leads a federated zone, and joins a federation
"""
