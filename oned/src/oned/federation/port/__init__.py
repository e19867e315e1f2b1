"""The federation's port: HTTP between the leaders of zones, with mutual TLS.

Each zone has one certificate, which the other members pin. Begin with ``service``.

- ``wire``: paths, encoding, and TLS contexts that trust only pinned certificates
- ``server``: accepts requests, and identifies each sender by its certificate
- ``client``: finds another zone's leader, and calls it
- ``service``: runs both while this server leads a federated zone, and joins a federation
"""
