"""Fits a server to the machine on which ``oned bootstrap`` or ``join`` runs.

- ``choices``: the options that override what is found
- ``network``: chooses the floating IP's interface, and the server's own address and names
- ``checks``: finds what would keep a server from working here, before anything is changed
- ``settings``: edits oned.conf
"""
