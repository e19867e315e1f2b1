"""Pure: whether a server could do a leader's job, and who should lead. Raft never depends on it.

- ``impairments`` declares what can be wrong, and ``probe`` is the interface of what finds it
- ``problems`` declares all standing problems, of which only impairments move the leader
- ``clocks``, ``pace``, ``contact`` and ``hosts`` compare a server with its peers
- ``reports`` is what servers tell each other, and ``overview`` what they tell users
- ``outlook`` builds the list of standing problems from an overview
- ``choice`` decides whether the leader hands over, and to whom

``oned.node.fitness`` runs all this, and ``oned.server.probes`` examines the machine.
"""
