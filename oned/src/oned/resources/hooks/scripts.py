"""The *stored scripts*: scripts of hooks that the zone keeps in its database, for all servers.

A hook whose COMMAND names one runs it, in place of any file of that name in ``remotes/hooks``.
Scripts often contain tokens, so they are encrypted with ``one_key``. On Kubernetes they are
neither stored nor run, because there only the ConfigMap may supply code.
"""

import re
from base64 import b64decode, b64encode
from codecs import BOM_UTF8

import msgspec

from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck, create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.calls.json_rows import JsonRows
from oned.model.calls.registry import Registry, string
from oned.model.common import sealing, verbs
from oned.model.pools import xml
from oned.model.pools.paths import BodyPath
from oned.model.tables import rows
from oned.model.tables.levels import Level
from oned.resources.hooks import invocation
from oned.resources.hooks.model import Hook, program_of

SCRIPTS_MAX = 64
SIZE_MAX = 128 * 2**10

_NAME = re.compile(r"\w[\w.+@-]{0,99}", re.ASCII)
_HOOKS = rows.search(Hook.KIND.table, "SELECT oid, body FROM hook_pool ORDER BY oid")
_COMMAND = BodyPath(Hook.KIND, "TEMPLATE/COMMAND")


class Script(msgspec.Struct, frozen=True, kw_only=True):
    """A stored script.

    Attributes:
        size: in bytes.
        time: when it was stored.
        sealed: its content in base64, encrypted with ``one_key``.
    """

    name: str
    size: int
    time: int
    sealed: str


ROWS = JsonRows("HOOK_SCRIPT_", Script)


def register(registry: Registry) -> None:
    with registry.since(Level.SAFE_DEFAULTS):
        registry.write(
            "one.hook.setscript",
            _set,
            *(string("name"), string("content", secret=True, most=2 * SIZE_MAX)),
            rights=verbs.needed(Right.CREATE, Hook.KIND),
            summary="Store a script for all servers, given in base64 (not in OpenNebula)",
        )
        registry.write(
            "one.hook.delscript",
            _delete,
            string("name"),
            rights=verbs.needed(Right.CREATE, Hook.KIND),
            summary="Delete a stored script that no hook uses (not in OpenNebula)",
        )
        registry.read(
            "one.hook.scripts",
            _list,
            rights=verbs.needed(Right.USE, Hook.KIND),
            summary="Names, sizes and times of the stored scripts, as XML (not in OpenNebula)",
        )


def name_of(program: str) -> str:
    """Return the name of the stored script that a hook's ``program`` would mean."""
    return program.removeprefix("./")


def content(call: Call, program: str) -> bytes | None:
    """Return the stored script that a hook's ``program`` names, or None if there is none.

    Raises:
        Failure: this server cannot decrypt it.
    """
    script = ROWS.get(call.reader, name_of(program))
    if script is None or invocation.is_in_pod(call.config):
        return None
    if (text := sealing.zones_key(call).open(script.sealed)) is None:
        raise internal_error("The script was encrypted with a one_key that is lost: add it again")
    return b64decode(text)


def _set(call: Call, name: str, text: str) -> str:
    """Store a script in place of any other of that name, and return the name."""
    call.authorize(create(Hook.KIND))
    if invocation.is_in_pod(call.config):
        raise action_error(
            "On Kubernetes, put the script into the ConfigMap of spec.hooks.configMapRef"
        )
    if not _NAME.fullmatch(name):
        raise action_error(
            "A script's name has up to 100 letters, digits and signs of _.+@-, and begins with a"
            " letter or digit",
            attribute="name",
        )
    try:
        script = _as_on_unix(b64decode("".join(text.split()), validate=True))
    except ValueError:
        raise action_error("The script must be given in base64", attribute="content") from None
    if not 0 < len(script) <= SIZE_MAX:
        raise action_error(f"A script has 1 byte to {SIZE_MAX >> 10} KiB", attribute="content")
    if len({*ROWS.keys(call.reader), name}) > SCRIPTS_MAX:
        raise action_error(f"A zone stores {SCRIPTS_MAX} scripts at most")
    sealed = sealing.zones_key(call).seal(b64encode(script).decode())
    with Draft(call) as draft:
        sealing.pin_key(draft)
        ROWS.put(draft, name, Script(name=name, size=len(script), time=call.now, sealed=sealed))
    return name


def _as_on_unix(script: bytes) -> bytes:
    """Return a script without a byte order mark or Windows line ends, if they spoil its ``#!``."""
    text = script.removeprefix(BOM_UTF8)
    if not text.startswith(b"#!"):
        return script
    return text.replace(b"\r\n", b"\n") if text.partition(b"\n")[0].endswith(b"\r") else text


def _delete(call: Call, name: str) -> str:
    """Delete a stored script, and return its name. Raise ``Failure`` if a hook uses it."""
    call.authorize(create(Hook.KIND))
    if ROWS.get(call.reader, name) is None:
        raise action_error("No such script is stored: see 'onehook script-list'", attribute="name")
    if users := _users(call, name):
        raise action_error(
            f"Cannot delete {name}: it is used by hook{'s' if users[1:] else ''}"
            f" {', '.join(map(str, users))}. Run 'onehook delete' first, or change COMMAND with"
            " 'onehook update'",
            attribute="name",
        )
    with Draft(call) as draft:
        ROWS.put(draft, name, None)
    return name


def _users(call: Call, name: str) -> list[int]:
    """Return the IDs of the hooks that run the stored script ``name``. On Kubernetes, none does."""
    if invocation.is_in_pod(call.config):
        return []
    return [
        int(oid or 0)
        for oid, body in call.reader.rows(*_HOOKS())
        if any(name_of(program_of(it)) == name for it in _COMMAND.texts(str(body)))
    ]


def _list(call: Call) -> str:
    """Return the name, size and time of each stored script as XML."""
    call.authorize(AccessCheck(Right.USE, Hook.KIND.type))
    records = (
        xml.record("SCRIPT", {"name": script.name, "size": script.size, "time": script.time})
        for script in ROWS.values(call.reader)
    )
    return f"<SCRIPTS>{''.join(records)}</SCRIPTS>"
