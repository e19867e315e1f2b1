"""The attributes of a Ceph datastore, and the connection that hosts get from them."""

import re
import uuid
from collections.abc import Mapping
from typing import Any, cast

from oned.agent.protocol import Location
from oned.agent.protocol.disk_types.ceph import DISK_TYPE, Ceph
from oned.config.kinds import is_host
from oned.model.calls.failures import internal_error
from oned.resources.datastores.backends.interface import Settings
from oned.template import types
from oned.template.schema import Schema

_PORT = 6789
_PORT_MAX = 65535
_NAME = r"\w[\w.-]{0,63}"
_WORD = types.Pattern(_NAME, "up to 64 letters, digits and _.-")
_PATH = types.Pattern(r"/[\w./+-]{1,255}", "the absolute path of a file on the hosts")

IMAGE_NAME = re.compile(f"{_NAME}/{_NAME}", re.ASCII)


class _Monitor(types.Type[str]):
    def parse(self, text: str) -> str:
        """Validate a monitor's address, and return it as ``HOST:PORT``, by default with 6789."""
        match = re.fullmatch(r"(\[[0-9a-fA-F:]+\]|[^:\[\]]+)(?::([0-9]{1,5}))?", text)
        if match and is_host(match[1].strip("[]")):
            if 0 < (port := int(match[2] or _PORT)) <= _PORT_MAX:
                return f"{match[1]}:{port}"
        raise types.BadValue("HOST, HOST:PORT or [IPV6]:PORT")


_MONITORS = types.ListOf(_Monitor(), " ", most=16)

SETTINGS: Mapping[str, types.Type[Any]] = {
    "POOL_NAME": _WORD,
    "EC_POOL_NAME": _WORD,
    "CEPH_HOST": _MONITORS,
    "CEPH_USER": types.Pattern(rf"(?!client\.){_NAME}", 'a user of Ceph without "client."'),
    "CEPH_SECRET": types.Pattern(
        r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "the UUID of a libvirt secret", lower=True
    ),
    "CEPH_CONF": _PATH,
    "CEPH_KEY": _PATH,
}

SCHEMA = Schema(
    {
        **SETTINGS,
        "DRIVER": types.Choice("raw"),
        "RBD_FORMAT": types.Unsupported("2"),
        "CEPH_TRASH": types.UNSUPPORTED,
    },
    guarded=tuple(SETTINGS),
)
"""Applied to unchanged attributes too, since they may date from before a move to Ceph."""


def check(datastore: Settings) -> None:
    """Refuse CEPH_SECRET or CEPH_KEY without CEPH_USER."""
    values = settings(datastore)
    for name in ("CEPH_SECRET", "CEPH_KEY"):
        if name in values and "CEPH_USER" not in values:
            raise internal_error(f"{name} needs CEPH_USER.")


def settings(datastore: Settings) -> dict[str, str]:
    """Return a datastore's Ceph attributes in canonical form; empty unless it is on Ceph."""
    if datastore.backend.disk_type != DISK_TYPE:
        return {}
    texts = {name: types.bare(datastore.template.get(name)) for name in SETTINGS}
    return {"POOL_NAME": "one"} | {
        name: SETTINGS[name].canonical(text) for name, text in texts.items() if text
    }


def pool(datastore: Settings) -> str:
    """Return the name of the datastore's pool, or "" if it is not on Ceph."""
    return settings(datastore).get("POOL_NAME", "")


def connection(datastore: Settings) -> Ceph:
    """Return the monitors, user and other settings with which hosts connect to Ceph."""
    values = settings(datastore)
    user, config, key_file = (
        values.get(name, "") for name in ("CEPH_USER", "CEPH_CONF", "CEPH_KEY")
    )
    # The libvirt secret's UUID is the same on all hosts and over time, because a migrating domain
    # refers to it.
    own_secret = uuid.uuid5(uuid.NAMESPACE_URL, f"onezone:datastore/{datastore.oid}/{user}")
    return Ceph(
        monitors=values.get("CEPH_HOST", "").split(),
        config=config,
        user=user,
        key_file=key_file,
        secret=values.get("CEPH_SECRET", str(own_secret) if user else ""),
        data_pool=values.get("EC_POOL_NAME", ""),
    )


def location(datastore: Settings, name: str) -> Location:
    """Return the location of the RBD image ``name``, with the datastore's connection."""
    return cast("Location", {"host": "", "path": name, "ceph": connection(datastore)})


def is_same_cluster(one: Settings, other: Settings) -> bool:
    """Return True if two datastores name the same Ceph monitors and configuration file."""
    first = connection(one)
    second = connection(other)
    return (set(first["monitors"]), first["config"]) == (set(second["monitors"]), second["config"])
