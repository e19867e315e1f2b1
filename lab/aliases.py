"""The former names of the lab's modules: like ``oned.aliases``, for code that is not shipped."""

from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType

_FINDER = Path(__file__).resolve().parents[1] / "oned/src/oned/alias_finder.py"

ALIASES = {
    "benchmarks.apt": "lab.apt",
    "benchmarks.goprograms": "lab.goprograms",
    "benchmarks.history": "lab.history",
    "benchmarks.isolation": "lab.isolation",
    "benchmarks.mariadb": "lab.mariadb",
    "benchmarks.processes": "lab.processes",
    "benchmarks.scale.apiserver": "lab.operatorlab.apiserver",
    "benchmarks.scale.identities": "lab.operatorlab.identities",
    "benchmarks.scale.lab": "lab.operatorlab.lab",
    "benchmarks.scale.servers": "lab.operatorlab.servers",
    "benchmarks.scale.simulator": "lab.operatorlab.simulator",
    "proof.chaos.network": "lab.zonelab.network",
    "proof.chaos.trouble": "lab.zonelab.trouble",
    "proof.chaos.zone": "lab.zonelab.zone",
    "proof.cloud.cloud": "lab.cloudlab.cloud",
    "proof.cloud.gates": "lab.cloudlab.gates",
    "proof.cloud.servers": "lab.cloudlab.servers",
    "proof.hostlab": "lab.hostlab",
    "proof.table": "lab.results",
}


def install(package: str) -> None:
    """Serve the names that were in a top-level package."""
    # Loaded by path: the importable oned may be an earlier release, or there may be none.
    finder = ModuleType("alias_finder")
    SourceFileLoader(finder.__name__, str(_FINDER)).exec_module(finder)
    own = {old: new for old, new in ALIASES.items() if old.startswith(package)}
    finder.AliasFinder(own).install()
