"""Pure: compares which hosts the servers reach. ``oned.controller.host_probe`` does the logins.

- ``logins`` has what this server found, and when it tries each host again
- ``questions`` is how it asks its peers to try a host
- ``reach`` concludes from both whether it is impaired, and whether a host may be fenced
"""
