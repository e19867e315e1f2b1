"""The attributes of a Ceph datastore, and the connection that hosts get from them."""

from __future__ import annotations

import re
import uuid
from collections.abc import Mapping
from typing import Any

from oned.agent.protocol import Ceph, Location
from oned.config.kinds import is_host
from oned.model.calls.failures import internal_error
from oned.resources.datastores.model import Datastore
from oned.template import types

_PORT, _PORT_MAX = 6789, 65535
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
"""They give access to whatever the hosts' keys can read, so only administrators may set them."""


def check(datastore: Datastore) -> None:
    """Refuse settings that contradict each other or the drivers."""
    has_pool, given = datastore.backend.has_pool, settings(datastore)
    if not (datastore.is_system or datastore.is_dummy) and has_pool != (datastore.ds_mad == "ceph"):
        raise internal_error("DS_MAD and TM_MAD must both be ceph, or neither.")
    for name in ("CEPH_SECRET", "CEPH_KEY"):
        if name in given and "CEPH_USER" not in given:
            raise internal_error(f"{name} needs CEPH_USER.")


def settings(datastore: Datastore) -> dict[str, str]:
    """The settings that a datastore has, in canonical form; none unless it is on Ceph."""
    if not datastore.backend.has_pool:
        return {}
    texts = {name: types.bare(datastore.template.get(name)) for name in SETTINGS}
    return {"POOL_NAME": "one"} | {
        name: SETTINGS[name].canonical(text) for name, text in texts.items() if text
    }


def pool(datastore: Datastore) -> str:
    return settings(datastore).get("POOL_NAME", "")


def connection(datastore: Datastore) -> Ceph:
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


def location(datastore: Datastore, name: str) -> Location:
    return Location(host="", path=name, ceph=connection(datastore))


def is_same_cluster(one: Datastore, other: Datastore) -> bool:
    first, second = connection(one), connection(other)
    return (set(first["monitors"]), first["config"]) == (set(second["monitors"]), second["config"])
