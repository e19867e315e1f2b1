"""Groups of host primitives, one protocol in each module: see ``oned.agent.system.Facet``.

Those of a single storage backend are in that backend's folder.
"""
