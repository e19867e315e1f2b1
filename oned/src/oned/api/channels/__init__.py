"""Serves the *channels*: the endpoints other than XML-RPC.

``addresses``, ``authorities``, ``backups``, ``tunnels`` and ``uploads`` are paths on the API port.
Start reading at ``http_access``, which has their authentication and errors.

Two channels have their own ports. ``publisher`` sends ZeroMQ events, using the protocol in ``zmtp``
and the limits in ``event_budget``. ``onegate`` serves guests, the systems that run inside VMs.
"""
