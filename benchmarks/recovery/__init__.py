"""A total loss: the time from a sealed backup to a zone that has compared itself with its hosts.

- ``workload``: fills a zone, backs it up, changes it, destroys it, and restores it
- ``front_end``: the machine of its only server
"""
