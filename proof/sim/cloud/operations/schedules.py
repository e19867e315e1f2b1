"""Scheduled actions. The judge counts reboots, so it sees one that is lost or doubled."""

from proof.sim.cloud.declarations import LOCAL, Case, Verb

LATER = 9_000_000_000
"""A TIME that no run reaches."""

_DUE = 'SCHED_ACTION = [ ACTION = reboot-hard, TIME = "+0", REPEAT = 3, DAYS = 1 ]'

VERBS = {"schedule-reboot": Verb(method="one.vm.schedadd", arguments=lambda _tables, _vm: (_DUE,))}
CASES = {"schedule-reboot": Case("create", "schedule-reboot", storages=(LOCAL,))}
