"""``onezone configure``: writes the settings and keys of FireEdge and OneFlow on a front-end.

These companions are OpenNebula's web interface and its service orchestrator, which run beside
``oned``. Begin with ``command``, which writes the files. ``programs`` decides what each companion
needs, and ``yaml_text`` edits its settings.
"""
