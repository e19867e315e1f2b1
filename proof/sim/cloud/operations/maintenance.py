"""The maintenance of the VM's host. ``Users.maintain`` has the words of these scripts."""

from proof.sim.cloud.declarations import LOCAL, SHARED, Case, Verb

VERBS: dict[str, Verb] = {}
CASES = {
    "flush": Case("create", "flush", storages=(SHARED,)),
    "flush-busy": Case("create", "poweroff-hard flush", storages=(LOCAL,)),
    "flush-blocked": Case("create-large create-large", "flush 0.5s enable", storages=(LOCAL,)),
    "bring-back": Case("create poweroff-hard flush", "bring-back", storages=(SHARED,)),
}
