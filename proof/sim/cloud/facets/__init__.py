"""The simulated halves of the protocols in ``oned.agent.facets``."""
