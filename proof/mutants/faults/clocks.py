"""Clocks that are wrong together."""

from proof.mutants.mutant import CLOUD_FITNESS, Edit, Mutant

MUTANTS = (
    Mutant(
        "majority-proves-a-leap",
        "Nothing is ended or purged by a leap, even if all clocks agree on it.",
        (
            Edit(
                "oned.fitness.zone_time",
                "self._count(now, is_backed=is_backed)",
                "self.accept(base, now) if is_backed else None",
            ),
        ),
        runs=CLOUD_FITNESS,
        scenario="all-clocks-leap",
    ),
    Mutant(
        "missed-leap-counts-as-a-stop",
        "A server that was down during a leap takes the zone's time from those that ran.",
        (Edit("oned.fitness.clocks", "return theirs.age > ours.age", "return False"),),
        runs=CLOUD_FITNESS,
        scenario="absent-server-misses-a-leap",
    ),
)
