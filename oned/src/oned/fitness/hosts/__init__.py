"""Compares which hosts the servers reach over SSH, to tell a dead host from a server's bad route.

A server that fails to log in to a host, or wants to fence it (power it off), sends its peers a
question: a request to try that host too. The package is pure: ``oned.controller.host_probe`` does
the logins. Begin with ``reach``.

- ``logins`` records this server's login attempts, and schedules the next ones
- ``questions`` defines the questions and answers, and limits how many are open
- ``reach`` concludes from both whether this server is impaired, and whether a host may be fenced
"""
