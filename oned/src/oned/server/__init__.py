"""Starting and stopping a server: its identity, and creating, joining or rebuilding a zone.

``daemon`` runs the process, and ``assembly`` wires its parts together.
"""
