"""All mutants, in the order in which they are tried."""

from proof.discovery import modules_of
from proof.mutants.mutant import Mutant

MUTANTS: tuple[Mutant, ...] = tuple(
    mutant for module in modules_of("proof.mutants.faults") for mutant in module.MUTANTS
)


def named(name: str) -> Mutant:
    """The mutant with this name.

    Raises:
        KeyError: there is none.
    """
    for mutant in MUTANTS:
        if mutant.name == name:
            return mutant
    raise KeyError(name)
