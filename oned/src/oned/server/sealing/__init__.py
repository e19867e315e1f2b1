"""The files of a zone's identity, on their way into a sealed backup and onto a new machine.

``layout`` says where they are, ``collecting`` reads them, and ``deposits`` covers those that only
root can read. ``installing`` restores them, and ``credentials`` creates what no backup has.
"""
