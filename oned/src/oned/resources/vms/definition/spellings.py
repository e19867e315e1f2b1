"""Return the items of a VM's TEMPLATE to clients as they wrote them.

TEMPLATE is stored in canonical form (``YES``, ``x86_64``, no empty items), which libvirt relies on.
Clients compare what they sent with what they get, so other spellings are recorded in one item of OS
and put back when the VM is shown. Numbers and sizes are always shown in canonical form, because
clients calculate with them.

``vm.spec`` is that TEMPLATE.
"""

import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from urllib.parse import parse_qsl, urlencode

from oned.base.errors import TemplateError
from oned.model.common import checks
from oned.model.pools.paths import BodyPath
from oned.resources.vms import attributes
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Template, Vector
from oned.template.attributes import NAMES_MAX
from oned.template.types import Integer, Size, Type, bare

_KEY = "AS_WRITTEN"
_RECORDED = BodyPath(Vm.KIND, f"TEMPLATE/OS/{_KEY}")


def record(vm: Vm, given: Template, secrets: Collection[str]) -> None:
    """Replace the VM's recorded spellings with those of the client's template ``given``.

    ``secrets`` has the paths of encrypted items, such as ``CONTEXT/PASSWORD``, which are never
    recorded.
    """
    spellings: dict[str, str] = {}
    for name in filter(set(given.names()).__contains__, attributes.VECTORS):
        vectors = given.vectors(name)
        if name not in attributes.SECTIONS:
            vectors = [vector for vector in vectors if attributes.items(name, vector)]
        for number, (vector, stored) in enumerate(zip(vectors, _stored(vm, name), strict=False)):
            spellings |= _spellings(name, number, vector, stored, secrets)
    _store(vm, spellings)


def record_last(vm: Vm, name: str, given: Vector, secrets: Collection[str]) -> None:
    """Add the spellings of the client's vector ``given`` to the VM's recorded ones.

    ``given`` must be the source of the VM's last vector ``name``, a DISK or NIC that was just
    appended. Items whose paths are in ``secrets`` are skipped.
    """
    *others, stored = vm.spec.vectors(name)
    _store(vm, _recorded(vm) | _spellings(name, len(others), given, stored, secrets))


def forget(vm: Vm, name: str, position: int) -> None:
    """Drop the spellings of a removed DISK or NIC, and renumber those of the later ones."""
    kept = {}
    for path, text in _recorded(vm).items():
        match = re.fullmatch(rf"{name}\.([0-9]{{1,4}})\.(.*)", path)
        if not match or int(match[1]) < position:
            kept[path] = text
        elif int(match[1]) > position:
            kept[f"{name}.{int(match[1]) - 1}.{match[2]}"] = text
    _store(vm, kept)


def _spellings(
    name: str, position: int, given: Vector, stored: Vector, secrets: Collection[str]
) -> dict[str, str]:
    """Return the non-secret values of ``given`` that are other spellings of the ``stored`` ones.

    The keys are paths such as ``DISK.0.READONLY``.
    """
    return {
        f"{name}.{position}.{key}": text
        for key, text in given.items()
        if f"{name}/{key}" not in secrets and _is_spelling(name, key, text, stored)
    }


def _recorded(vm: Vm) -> dict[str, str]:
    """Return the VM's recorded spellings, by paths such as ``DISK.0.READONLY``."""
    return dict(parse_qsl(hardware.section(vm, "OS").get(_KEY, ""), keep_blank_values=True))


def _store(vm: Vm, spellings: dict[str, str]) -> None:
    """Replace the VM's recorded spellings in OS/AS_WRITTEN. Without any, remove that item."""
    system = {**hardware.section(vm, "OS"), _KEY: urlencode(spellings)}
    vm.spec.set("OS", Vector(checks.given(system)))


def has_spellings(xml: str) -> bool:
    """Whether a VM's stored XML may have recorded spellings."""
    return _RECORDED.may_be_in(xml)


def restore(vm: Vm) -> Vm:
    """Put the recorded spellings back into ``vm.spec``, and return the same VM.

    The result is for display, and must not be stored.
    """
    system = dict(hardware.section(vm, "OS"))
    if recorded := system.pop(_KEY, ""):
        vm.spec.set("OS", Vector(system))
        # A legacy VM has any item that its user wrote, so the record may be garbage.
        with suppress(ValueError, LookupError, TemplateError):
            _apply(vm, parse_qsl(recorded, keep_blank_values=True, max_num_fields=NAMES_MAX))
    return vm


def _apply(vm: Vm, spellings: list[tuple[str, str]]) -> None:
    """Write each (path, text) into ``vm.spec``, if the text still means the same as the item."""
    by_name: dict[str, dict[int, dict[str, str]]] = {}
    for path, text in spellings:
        name, position, key = path.split(".")
        by_name.setdefault(name, {}).setdefault(int(position), {})[key.upper()] = text
    for name in by_name.keys() & attributes.VECTORS.keys():
        vectors = _stored(vm, name)
        for number, items in by_name[name].items():
            stored = vectors[number]
            valid = {
                key: spelling
                for key, spelling in items.items()
                if _is_spelling(name, key, spelling, stored)
            }
            vectors[number] = Vector({**stored, **valid})
        vm.spec.remove(name)
        for vector in vectors:
            vm.spec.add(name, vector)


def _stored(vm: Vm, name: str) -> list[Vector]:
    """Return the vectors ``name`` of ``vm.spec``.

    For a name that occurs at most once, such as OS, the list always has one vector, which is empty
    if the VM lacks it.
    """
    return [hardware.section(vm, name)] if name in attributes.SECTIONS else vm.spec.vectors(name)


def _is_spelling(name: str, key: str, text: str, stored: Mapping[str, str]) -> bool:
    """Return True if ``text`` is another way to write item ``key`` of the ``stored`` vector
    ``name``.

    Text that was dropped as empty or ignored counts too. Another way to write a stored integer or
    size does not.
    """
    if text == stored.get(key):
        return False
    if name == "GRAPHICS" and not stored:  # without a console, none of its items is stored
        return True
    kind = attributes.VECTORS[name].fields.get(key)
    if key not in stored:
        return not bare(text) or (isinstance(kind, Type) and not kind.canonical(text))
    if (name, key) == ("GRAPHICS", "PASSWD"):
        return hardware.cut_password(stored.get("TYPE", ""), text) == stored[key]
    if not isinstance(kind, Type) or isinstance(kind, Integer | Size):
        return False
    return kind.canonical(text) == stored[key]
