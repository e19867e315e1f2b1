"""The attributes of a Ceph datastore, and the connection that hosts get from them."""

from __future__ import annotations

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
        found = re.fullmatch(r"(\[[0-9a-fA-F:]+\]|[^:\[\]]+)(?::([0-9]{1,5}))?", text)
        if found and is_host(found[1].strip("[]")):
            if 0 < (port := int(found[2] or _PORT)) <= _PORT_MAX:
                return f"{found[1]}:{port}"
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
"""Checked whole, since a datastore may have had these attributes before it moved to Ceph."""


def check(datastore: Settings) -> None:
    """Refuse settings that contradict each other."""
    given = settings(datastore)
    for name in ("CEPH_SECRET", "CEPH_KEY"):
        if name in given and "CEPH_USER" not in given:
            raise internal_error(f"{name} needs CEPH_USER.")


def settings(datastore: Settings) -> dict[str, str]:
    """The settings that a datastore has, in canonical form; none unless it is on Ceph."""
    if datastore.backend.disk_type != DISK_TYPE:
        return {}
    texts = {name: types.bare(datastore.template.get(name)) for name in SETTINGS}
    return {"POOL_NAME": "one"} | {
        name: SETTINGS[name].canonical(text) for name, text in texts.items() if text
    }


def pool(datastore: Settings) -> str:
    return settings(datastore).get("POOL_NAME", "")


def connection(datastore: Settings) -> Ceph:
    given = settings(datastore)
    user, config, key_file = (given.get(it, "") for it in ("CEPH_USER", "CEPH_CONF", "CEPH_KEY"))
    # The same on all hosts, and for as long as the datastore exists: a domain takes it along.
    own_secret = uuid.uuid5(uuid.NAMESPACE_URL, f"onezone:datastore/{datastore.oid}/{user}")
    return Ceph(
        monitors=given.get("CEPH_HOST", "").split(),
        config=config,
        user=user,
        key_file=key_file,
        secret=given.get("CEPH_SECRET", str(own_secret) if user else ""),
        data_pool=given.get("EC_POOL_NAME", ""),
    )


def location(datastore: Settings, name: str) -> Location:
    return cast("Location", {"host": "", "path": name, "ceph": connection(datastore)})


def is_same_cluster(one: Settings, other: Settings) -> bool:
    first = connection(one)
    second = connection(other)
    return (set(first["monitors"]), first["config"]) == (set(second["monitors"]), second["config"])
