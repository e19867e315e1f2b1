"""What runs on hosts: it carries out orders, keeps their journal, and reports.

The leader copies this package to a host and starts it over SSH. So it imports Python's standard
library and its own modules, and nothing else.

An order comes from ``serve`` to ``agent``, which runs one of the ``actions`` under the rules of
``execution``. Actions use the folders named after a subject, and those reach the host only through
``system`` and ``facets``, so that the simulator can replace ``linux``.
"""
