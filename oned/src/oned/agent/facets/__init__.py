"""The interfaces to the host that go beyond ``oned.agent.system.System``, one in each module.

A *facet* is a protocol for a group of *primitives*: low-level operations without any logic about
orders. Callers get one with its module's constant, as in ``system.facet(BRIDGES)``.
``oned.agent.linux`` and the simulator each implement it in a module of the same name. The facets of
a single storage backend are in that backend's folder.

Begin reading at ``oned.agent.system.Facet``; ``devices`` is a short example.
"""
