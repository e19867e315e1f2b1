"""CONTEXT/FILES: files and directories on the storage host of a file datastore.

OpenNebula reads them on its front-end. Here the datastore's SAFE_DIRS and RESTRICTED_DIRS apply, as
for the PATH of an image. ``agent.guests.context_paths`` checks them again, after resolving links.
"""

from __future__ import annotations

import re
from posixpath import basename, normpath

from oned.agent.protocol import CONTEXT_SCRIPT, TOKEN_FILE, ContextPath, context_cd, path_rules
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.pools import search
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.model.tables.levels import Level
from oned.resources.datastores import Datastore
from oned.resources.datastores.attributes import directories
from oned.resources.datastores.model import Type
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import file_images
from oned.template.types import is_off

PATHS_MAX = 32
_LENGTH_MAX = 1024

_OF_FILES = BodyPath(Datastore.KIND, "TYPE").written(int(Type.FILE_DS))


def check(call: Call, vm: Vm, text: str) -> None:
    """Refuse a new value, with its variables replaced, if no host may read it."""
    if not (entries := _entries(text)):
        return
    call.require(Level.SAFEGUARDS, "FILES")
    if len(entries) > PATHS_MAX or max(map(len, entries)) > _LENGTH_MAX:
        raise internal_error(f"FILES has {PATHS_MAX} paths of {_LENGTH_MAX} characters at most")
    images = (it["name_on_cd"] for it in file_images.for_host(call, vm))
    taken = {it.lower() for it in (CONTEXT_SCRIPT, TOKEN_FILE, *images)}
    datastores = _datastores(call)
    for entry in entries:
        source, _ = _source(entry, datastores)
        if reason := source["refusal"]:
            raise internal_error(f"FILES cannot use {source['path']}: {reason}")
        if (name := source["name"]).lower() in taken:  # Windows ignores case.
            raise internal_error(f"FILES has a second {name}. Rename it with PATH:NAME")
        taken.add(name.lower())


def check_variables(written: str, expanded: str) -> None:
    """Users choose the values, which must not lead out of an administrator's path."""
    plain = re.sub(r"\[[^\]]*\]", "", written)
    if any(it.startswith("$") for it in plain.split()):  # It leaves a whole path to the user.
        return
    if len(expanded.split()) > len(plain.split()) or any(
        expanded.count(it) > plain.count(it) for it in ("..", ":")
    ):
        raise internal_error("A variable inside a path of FILES cannot have spaces, .. or :")


def names(vm: Vm) -> list[str]:
    """The names of these files on a VM's CD."""
    return [_split(it)[1] for it in _entries(hardware.section(vm, "CONTEXT").get("FILES", ""))]


def for_host(call: Call, vm: Vm) -> list[ContextPath]:
    """Describe the paths for an order, with the datastores' present settings."""
    entries = _entries(hardware.section(vm, "CONTEXT").get("FILES", ""))
    if not entries or not call.has(Level.SAFEGUARDS):
        return []
    found = []
    datastores = _datastores(call)
    for entry in entries:
        source, datastore = _source(entry, datastores)
        if datastore and not (datastore.bridge or datastore.backend.shares_directories):
            source["refusal"] = f"datastore {datastore.oid} has no storage host in BRIDGE_LIST"
        source["is_optional"] = hardware.is_imported(vm)
        found.append(source)
    return found


def _entries(text: str) -> list[str]:
    return [] if is_off(text) else list(dict.fromkeys(text.split()))


def _split(entry: str) -> tuple[str, str]:
    """Return the path and the name on the CD. A URL loses all that may be secret."""
    if url := re.fullmatch(r"(\w+://)(?:[^/]*@)?([^?]*).*", entry):
        return url[1] + url[2], basename(url[2])
    path, _, name = entry.partition(":")
    path = re.sub("^/+", "/", normpath(path))
    return path, name.strip("'") or basename(path)


def _datastores(call: Call) -> list[Datastore]:
    def is_usable(it: Datastore) -> bool:
        return it.type == Type.FILE_DS and not it.read_only

    return list(search.matching(call.reader, Datastore, _OF_FILES, is_usable, form=rows.loose))


def _source(entry: str, datastores: list[Datastore]) -> tuple[ContextPath, Datastore | None]:
    """Choose the first datastore that allows a path. One with a storage host is preferred."""
    path, name = _split(entry)
    source = ContextPath(
        host="",
        path=path,
        name=name,
        safe_dirs=[],
        restricted_dirs=[],
        refusal="the zone has no file datastore",
        is_optional=False,
    )
    if not path.startswith("/") or re.search(r"[*?[\0]", path):
        source["refusal"] = "it must be an absolute path without wildcards. For a URL, use FILES_DS"
    elif "/" in name or not context_cd.fits(name):
        source["refusal"] = (
            f"its name on the CD must have 1 to {context_cd.NAME_BYTES_MAX} bytes, and no /"
        )
    else:
        for datastore in sorted(
            datastores, key=lambda it: not (it.bridge or it.backend.shares_directories)
        ):
            template = datastore.template
            source["safe_dirs"] = directories(template.get("SAFE_DIRS"))
            source["restricted_dirs"] = directories(template.get("RESTRICTED_DIRS")) or ["/"]
            source["refusal"] = path_rules.refusal(path, source)
            if not source["refusal"]:
                source["host"] = datastore.bridge
                return source, datastore
    return source, None
