"""The releases of Debian that hosts can have, and the setting that chooses them."""

import os
from collections.abc import Iterable

from lab.hostlab.processes import LabError

SUITES = {11: "bullseye", 12: "bookworm", 13: "trixie"}
MACHINE = 12
"""The release of the machine below, and the hosts' default."""
VARIABLE = "HOSTLAB_DEBIAN"

_REPLACED = {
    # Debian 11 has no swtpm.
    (11, "swtpm-tools"): "",
    # Since Debian 13, fence-agents depends on the libraries of several clouds.
    (13, "fence-agents"): "fence-agents-ipmilan",
}


def chosen(text: str = "") -> tuple[int, ...]:
    """Parse ``13`` or ``12,13``, by default from the environment. Hosts take them in turn."""
    text = text or os.environ.get(VARIABLE) or str(MACHINE)
    if not set(words := text.split(",")) <= set(map(str, SUITES)):
        raise LabError(f"--debian and {VARIABLE} take 11, 12, 13 or a list of them, not {text!r}")
    return tuple(map(int, words))


def build_arguments(release: int, packages: Iterable[str]) -> tuple[str, ...]:
    """The suite, and then the packages by their names in it."""
    return (SUITES[release], *filter(None, (_REPLACED.get((release, it), it) for it in packages)))
