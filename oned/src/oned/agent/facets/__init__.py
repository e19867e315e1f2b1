"""Groups of host primitives, one protocol in each module: see ``oned.agent.system.Facet``."""
