"""Variables such as ``$NAME`` and ``$NIC[IP, NETWORK="lan"]`` in a new VM's template."""

from __future__ import annotations

import re
from base64 import b64encode
from functools import cached_property

from oned.methods.draft import Draft
from oned.methods.failures import internal, later
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.resources.vms.model import Vm
from oned.state.disclosure import TOKEN_PASSWORD
from oned.state.users import User
from oned.template import Template, Value, Vector

COUNT_MAX = 1024
SIZE_MAX = 256 * 1024
"""Of all values together: a short template can repeat a long value many times."""

_VECTORS_MAX = 32
"""Of one name that a variable searches; more than a VM has disks or NICs."""

_VARIABLE = re.compile(
    r'\$(\w+)(?:\[\s*(\w+)\s*(?:,\s*(\w+)\s*=\s*("[^"]{0,256}"|[\w.:-]+)\s*)?\])?', re.ASCII
)


class Variables:
    """Those of a VM whose disks and NICs are resolved. An unknown one is empty."""

    def __init__(self, draft: Draft, vm: Vm) -> None:
        self._draft = draft
        self._vm = vm
        self._count = self._size = 0
        self._values: dict[str, list[Value]] = {}

    def expand(self, text: str) -> str:
        return _VARIABLE.sub(self._replace, text)

    def _replace(self, found: re.Match[str]) -> str:
        name, key, by, wanted = found.groups("")
        if key:
            value = self._item(name.upper(), key.upper(), by, wanted.strip('"'))
        else:
            value = self._single(name.upper())
        self._count += 1
        self._size += len(value)
        if self._count > COUNT_MAX or self._size > SIZE_MAX:
            raise internal(
                f"A VM's template has {COUNT_MAX} variables at most, with {SIZE_MAX >> 10} KiB of"
                " values. Put scripts into START_SCRIPT_BASE64"
            )
        return value

    def _named(self, name: str) -> list[Value]:
        if name not in self._values:
            found = self._vm.spec.values(name) or self._vm.template.values(name)
            self._values[name] = found[:_VECTORS_MAX]
        return self._values[name]

    def _single(self, name: str) -> str:
        if name in {"NAME", "UID", "UNAME", "GID", "GNAME"}:
            return str(getattr(self._vm, name.lower()))
        if name == "TEMPLATE":
            return b64encode(self._vm.body().encode()).decode()
        return next((value for value in self._named(name) if isinstance(value, str)), "")

    def _item(self, name: str, key: str, by: str, wanted: str) -> str:
        if key == "TEMPLATE" and name in {"USER", "NETWORK", "IMAGE"}:
            raise later(f"${name}[TEMPLATE]")
        if name == "USER":
            return self._owner.get(key)
        for vector in self._named({"NETWORK": "NIC", "IMAGE": "DISK"}.get(name, name)):
            if isinstance(vector, Vector) and (not by or vector.get(by) == wanted):
                return self._through(vector, name, key)
        return ""

    def _through(self, vector: Vector, name: str, key: str) -> str:
        if name == "NETWORK":
            network = self._draft.edit(Network, int(vector["NETWORK_ID"]))
            return network.attribute(int(vector["AR_ID"]), key)
        if name == "IMAGE":
            oid = vector.get("IMAGE_ID")
            return self._draft.edit(Image, int(oid)).template.get(key) if oid else ""
        return vector.get(key, "")

    @cached_property
    def _owner(self) -> Template:
        """Without secrets: another user may have written the VM's template, or its image."""
        call = self._draft.call
        template = call.load(User, self._vm.uid).template
        for name in (TOKEN_PASSWORD, *call.config.encrypted_attributes.get("USER", ())):
            template.remove(name)
        return template
