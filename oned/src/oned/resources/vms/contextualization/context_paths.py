"""CONTEXT/FILES: files and directories on the storage host of a file datastore.

OpenNebula reads them on its front-end. Here the datastore's SAFE_DIRS and RESTRICTED_DIRS apply, as
for the PATH of an image. ``agent.guests.context_paths`` checks them again, after resolving links.
"""

import re
from posixpath import basename, normpath

from oned.agent.protocol import CONTEXT_SCRIPT, TOKEN_FILE, ContextPath, context_cd, path_rules
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.pools import search
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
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
    """Raise ``Failure`` unless ``text`` is a valid FILES whose paths a file datastore allows.

    Its variables must already be expanded. Each file needs a distinct name on the context CD.
    """
    if not (entries := _entries(text)):
        return
    if len(entries) > PATHS_MAX or max(map(len, entries)) > _LENGTH_MAX:
        raise internal_error(f"FILES has {PATHS_MAX} paths of {_LENGTH_MAX} characters at most")
    images = (image["name_on_cd"] for image in file_images.for_host(call, vm))
    taken = {file_name.lower() for file_name in (CONTEXT_SCRIPT, TOKEN_FILE, *images)}
    datastores = _datastores(call)
    for entry in entries:
        source, _ = _source(entry, datastores)
        if reason := source["refusal"]:
            raise internal_error(f"FILES cannot use {source['path']}: {reason}")
        if (name := source["name"]).lower() in taken:  # Windows ignores case.
            raise internal_error(f"FILES has a second {name}. Rename it with PATH:NAME")
        taken.add(name.lower())


def check_variables(written: str, expanded: str) -> None:
    """Raise ``Failure`` if expanding the variables in FILES has added a path, ``..`` or ``:``.

    Users choose the values, which must not lead out of an administrator's path. Nothing is checked
    if a path starts with a variable.
    """
    plain = re.sub(r"\[[^\]]*\]", "", written)
    if any(path.startswith("$") for path in plain.split()):  # It leaves a whole path to the user.
        return
    if len(expanded.split()) > len(plain.split()) or any(
        expanded.count(token) > plain.count(token) for token in ("..", ":")
    ):
        raise internal_error("A variable inside a path of FILES cannot have spaces, .. or :")


def names(vm: Vm) -> list[str]:
    """Return the names that the entries of FILES have on the VM's context CD."""
    return [_split(it)[1] for it in _entries(hardware.section(vm, "CONTEXT").get("FILES", ""))]


def for_host(call: Call, vm: Vm) -> list[ContextPath]:
    """Return the entries of FILES as the host agent needs them to build the context CD.

    Each has its datastore's current rules, and a ``refusal`` if it cannot be used.
    """
    entries = _entries(hardware.section(vm, "CONTEXT").get("FILES", ""))
    if not entries:
        return []
    sources = []
    datastores = _datastores(call)
    for entry in entries:
        source, datastore = _source(entry, datastores)
        if datastore and not (datastore.bridge or datastore.backend.shares_directories):
            source["refusal"] = f"datastore {datastore.oid} has no storage host in BRIDGE_LIST"
        source["is_optional"] = hardware.is_imported(vm)
        sources.append(source)
    return sources


def _entries(text: str) -> list[str]:
    """Split a value of FILES into its distinct entries. A value such as NO has none."""
    return [] if is_off(text) else list(dict.fromkeys(text.split()))


def _split(entry: str) -> tuple[str, str]:
    """Split an entry ``PATH[:NAME]`` into the normalized path and the file's name on the CD.

    A URL loses its credentials and its query, which may be secret.
    """
    if url := re.fullmatch(r"(\w+://)(?:[^/]*@)?([^?]*).*", entry):
        return url[1] + url[2], basename(url[2])
    path, _, name = entry.partition(":")
    path = re.sub("^/+", "/", normpath(path))
    return path, name.strip("'") or basename(path)


def _datastores(call: Call) -> list[Datastore]:
    """Return the zone's file datastores that are not read-only."""

    def is_usable(datastore: Datastore) -> bool:
        """Return True for a file datastore that is not read-only."""
        return datastore.type == Type.FILE_DS and not datastore.read_only

    return list(search.matching(call.reader, Datastore, _OF_FILES, is_usable, form=rows.loose))


def _source(entry: str, datastores: list[Datastore]) -> tuple[ContextPath, Datastore | None]:
    """Return the description of an entry of FILES, and the first datastore that allows its path.

    A datastore with a storage host or shared directories is preferred. If the entry is invalid or
    none allows it, the datastore is None and the description has a ``refusal``.
    """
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
