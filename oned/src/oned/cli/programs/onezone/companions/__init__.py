"""``onezone configure``: the settings and keys of FireEdge and OneFlow on a front-end.

``programs`` decides what each needs, ``yaml_text`` edits its settings, and ``command`` writes.
"""
