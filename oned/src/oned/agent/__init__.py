"""What runs on hosts: it carries out orders, keeps their journal, and reports.

The leader copies this package to a host and starts it over SSH. So it imports Python's standard
library and its own modules, and nothing else.
"""
