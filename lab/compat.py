"""The former names of the lab's modules: like ``oned.compat``, for code that is not shipped."""

from contextlib import suppress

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
    "benchmarks.targets": "benchmarks.ratios",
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
    with suppress(ImportError):  # Benchmarks also run with an earlier oned, or with none.
        from oned.compat.finder import AliasFinder  # noqa: PLC0415

        AliasFinder({old: new for old, new in ALIASES.items() if old.startswith(package)}).install()
