"""Fencing and restarts. ``proof.sim.cloud.fencing`` has the words of these scripts."""

from proof.sim.cloud.declarations import LOCAL, SHARED, Case, Verb

VERBS: dict[str, Verb] = {}
CASES = {
    "fence": Case("create protect", "home-cut-off until-moved heal", storages=(SHARED,)),
    "fence-withdrawn": Case(
        "create protect", "home-cut-off until-fencing heal", storages=(SHARED,)
    ),
    "fence-recreate": Case(
        "create protect-by-recreating", "home-fenced until-moved heal", storages=(LOCAL,)
    ),
    "fence-relocate": Case(
        "create suspend", "home-fenced migrate @activate 1s heal", storages=(SHARED,)
    ),
    "fence-migration-source": Case(
        "create protect",
        "live-migrate @send 0.2s home-fenced @probe until-moved heal",
        storages=(SHARED,),
    ),
    "fence-migration-recreated": Case(
        "create protect",
        "live-migrate @send 0.2s recover-recreate home-fenced until-moved heal",
        storages=(SHARED,),
    ),
    "autostart": Case("create protect", "home-reboots @boot"),
    "autostart-retried": Case(
        "create protect failing-starts", "home-reboots @pause heal", storages=(LOCAL,)
    ),
}
