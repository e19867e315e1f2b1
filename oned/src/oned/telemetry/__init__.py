"""Provides a server's logs, metrics, admin port, and notifications to systemd.

The admin port is a read-only HTTP port for health checks, ``/status`` and Prometheus. *Cloud
metrics* are those of hosts, datastores and VMs. Begin with ``admin`` or ``logs``.

- ``admin`` serves the port, and ``fallback_responder`` does so while a frozen disk blocks the loop
- ``metrics`` has the server's registry, ``tallies`` cheap counters and histograms, and ``loop_lag``
  measures the event loop's delay
- ``cloud_scrapes`` serves the cloud metrics, which ``series`` renders
- ``logs`` configures logging, ``lines`` formats records, and ``log_queue`` writes them to one of
  the ``destinations``
- ``systemd`` reports readiness, and feeds the watchdog
"""
