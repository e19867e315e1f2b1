"""Finds the old drivers' settings files near the old oned.conf, and reports what they change."""

from collections.abc import Iterator
from pathlib import Path

from oned.importing.findings import Finding, Severity
from oned.importing.staging import SourceError
from oned.importing.workspace import Workspace
from oned.model.federation import membership
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from oned.resources.zone.activation import old_probes, old_settings
from oned.template import Template

_REMOTES = ("remotes", "../var/remotes", "../../var/lib/one/remotes")
"""Relative to oned.conf: in a copy, in a self-contained installation, and in the packages."""


def compare(space: Workspace, old_config: Path) -> Iterator[Finding]:
    """Yield a note for each old driver setting, network hook or probe that would no longer apply.

    These are not errors: the new zone can adopt the settings, and its activation checks that. Raise
    ``SourceError`` if a file cannot be read.
    """
    etc = old_config.parent
    remotes = [etc / relative for relative in _REMOTES]
    folders = {name: [etc / relative] for name, relative in old_settings.IN_ETC.items()}
    folders |= {
        name: [remote / relative for remote in remotes]
        for name, relative in old_settings.IN_REMOTES.items()
    }
    try:
        files = {
            name: text
            for name, places in folders.items()
            if (text := _read([folder / name for folder in (*places, etc)])) is not None
        }
    except OSError as error:
        raise SourceError(f"{error.filename}: {error.strerror}") from None
    hooks = _scripts(remotes, old_settings.HOOKS)
    probes = _scripts(remotes, old_probes.PATTERNS)
    differences = [*old_settings.of_files(files, _cloud(space))]
    differences += [("vnm", hook) for hook in old_settings.of_hooks(hooks)]
    differences += [("im", probe) for probe in old_probes.of_scripts(probes)]
    for name, difference in differences:
        yield Finding(
            Severity.NOTE, "SETTING", None, name, f"{difference.problem}.", difference.action
        )


def _scripts(remotes: list[Path], patterns: tuple[str, ...]) -> list[str]:
    """Return the relative paths of the executable files below ``remotes`` that match a pattern."""
    return [
        str(path.relative_to(remote))
        for remote in remotes
        for pattern in patterns
        for path in remote.glob(pattern)
        if path.is_file() and path.stat().st_mode & 0o111
    ]


def _read(paths: list[Path]) -> str | None:
    """Return the text, up to a size limit, of the first of ``paths`` that is a file, or None."""
    for path in filter(Path.is_file, paths):
        with path.open("rb") as file:
            return file.read(old_settings.FILE_BYTES).decode(errors="replace")
    return None


def _cloud(space: Workspace) -> old_settings.Cloud:
    """Collect the imported hosts, networks and datastores, to compare the old settings with."""
    clusters = space.held(Cluster)
    hosts = space.held(Host).values()
    return old_settings.Cloud(
        zone_id=membership.zone_id(space.target),
        zone=Template(),
        defaults=[(it.template, clusters[it.cluster_id].template) for it in hosts],
        networks=space.held(Network).values(),
        datastores=[it for it in space.held(Datastore).values() if not it.read_only],
    )
