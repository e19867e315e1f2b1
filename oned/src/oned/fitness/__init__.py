"""Decides whether a server could do a leader's job, and which server should lead.

The package is pure: it does no I/O. Raft never depends on it. ``oned.node.fitness`` runs it, and
``oned.server.probes`` examines the machine. Its terms:

- A standing problem is a condition that is listed for as long as it lasts.
- An impairment is a standing problem that makes a server less fit to lead, such as a wrong clock.
  Only impairments cause an *automatic transfer* of leadership, and not those with the lowest
  severity, notice.
- A *fitness probe* checks one aspect of a server. It shares *probe facts* with the same probe on
  the other servers, and returns a *probe finding* for each problem that it detects.
- The zone's time is the wall-clock time on which the servers agree.

Begin with ``impairments``, ``probe`` and ``choice``.

- ``impairments`` declares the impairments, and ``problems`` all standing problems
- ``probe`` is the base class of probes
- ``choice`` decides whether the leader transfers leadership, and to which server
- ``stalls`` decides whether a leader that waits for its disk steps down
- ``clocks`` compares the servers' clocks, and ``zone_time`` decides which jumps to follow
- ``pace``, ``contact``, ``floating_ip`` and ``hosts`` compare a server's speed and connectivity
  with its peers'
- ``conditions`` finds problems in a server's ``/status``
- ``reports`` defines the messages between servers, and ``overview`` the summary for users
- ``problem_list`` builds the list of standing problems from overviews
"""
