"""Keeps a console that has no password off the network.

If its template asks for another address than loopback, it gets a *generated password* at boot.
That is an item of its own, because Terraform would keep trying to remove a PASSWD that it has not
set. Sunstone asks for a VM's decrypted form, in which it is PASSWD.

A password that the server chose is replaced at the first boot after a change of owner. Until then
the console is *exposed*, like one that has run without a password since before an upgrade: QEMU
cannot give a password to a console that started without one.
"""

from base64 import urlsafe_b64encode
from collections.abc import Mapping
from hashlib import sha256
from ipaddress import ip_address

from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.pools import markup, xml
from oned.model.pools.paths import BodyPath
from oned.model.tables import at_rest
from oned.resources.hosts.model import Host
from oned.resources.vms.machine import hardware
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.machine.hardware import GENERATED_PASSWORD, KNOWN
from oned.resources.vms.model import Vm
from oned.template import Vector

_LOOPBACK = "127.0.0.1"
_GRAPHICS = BodyPath(Vm.KIND, "TEMPLATE/GRAPHICS")
_OWN = BodyPath(None, "PASSWD")
_GENERATED = BodyPath(None, GENERATED_PASSWORD)
_LISTEN = BodyPath(None, "LISTEN")
_KNOWN = BodyPath(None, KNOWN)


def random_password(call: Call, use: str) -> str:
    """Return a password that VNC and SPICE accept. Within a call, it differs for each ``use``."""
    digest = sha256(f"{use} {call.fresh}".encode()).digest()
    return hardware.cut_password("VNC", urlsafe_b64encode(digest).decode())


def protect(call: Call, vm: Vm, host_id: int) -> None:
    """Give the VM a generated password, if its console would otherwise be open on this host.

    Also replaces a generated or random password that a former owner knows.
    """
    graphics: Mapping[str, str] = hardware.section(vm, "GRAPHICS")
    if KNOWN in graphics:
        graphics = checks.given(graphics, without=hardware.CONSOLE_ITEMS)
        if checks.is_yes(graphics, "RANDOM_PASSWD"):
            graphics = {**graphics, "PASSWD": random_password(call, f"console of {vm.oid}")}
        vm.spec.set("GRAPHICS", Vector(graphics))
    if not graphics or graphics.get("PASSWD") or _generated(graphics):
        return
    if _is_public({**Defaults(call, vm, call.view(Host, host_id)).vector("GRAPHICS"), **graphics}):
        password = random_password(call, f"console of {vm.oid}")
        vm.spec.set("GRAPHICS", Vector({**graphics, GENERATED_PASSWORD: password}))


def mark_as_known(vm: Vm) -> None:
    """Have a password that the server chose replaced at the VM's next boot."""
    graphics = hardware.section(vm, "GRAPHICS")
    if GENERATED_PASSWORD in graphics or checks.is_yes(graphics, "RANDOM_PASSWD"):
        vm.spec.set("GRAPHICS", Vector({**graphics, KNOWN: "YES"}))


def carry_over(vm: Vm, updated: Vm) -> None:
    """Copy the server's items of a console into its updated form, since the guest may have them.

    A new PASSWD ends the need to replace the password that a former owner knows.
    """
    old, new = (hardware.section(it, "GRAPHICS") for it in (vm, updated))
    is_replaced = KNOWN in old and new.get("PASSWD", "") not in ("", old.get("PASSWD"))
    kept = {key: old[key] for key in hardware.CONSOLE_ITEMS if key in old}
    if new and kept and not is_replaced:
        updated.spec.set("GRAPHICS", Vector({**new, **kept}))


def exposure(body: str) -> str:
    """Return why the console in a running VM's XML is exposed, as a sentence; "" if it is not."""
    graphics = next(_GRAPHICS.elements(body), "")
    if not (_GENERATED.text(graphics) or _is_public({"LISTEN": _LISTEN.text(graphics)})):
        return ""
    if _KNOWN.text(graphics):
        return "A former owner knows its password."
    return "" if _OWN.text(graphics) or _GENERATED.text(graphics) else "It has no password."


def secured(graphics: Mapping[str, str]) -> dict[str, str]:
    """Return the items of a console for its domain: with a PASSWD, or else on loopback."""
    if graphics.get("PASSWD"):
        return dict(graphics)
    if _is_public(graphics) and (password := _generated(graphics)):
        return {**graphics, "PASSWD": password}
    # Without an address, the host's qemu.conf would choose one.
    address = "" if _is_public(graphics) else graphics.get("LISTEN")
    return {**graphics, "LISTEN": address or _LOOPBACK}


def has_only_generated(vm: Vm) -> bool:
    """Return True if the console has a generated password, and none that its owner asked for."""
    graphics = hardware.section(vm, "GRAPHICS")
    return GENERATED_PASSWORD in graphics and not graphics.get("PASSWD")


def with_password(body: str) -> str:
    """Return a VM's XML in which a console without PASSWD has its generated password as that."""
    graphics = next(_GRAPHICS.elements(body), "") if _GENERATED.may_be_in(body) else ""
    if not graphics or _OWN.text(graphics) or not (password := _GENERATED.text(graphics)):
        return body
    item = f"<PASSWD>{xml.cdata(password)}</PASSWD>"
    return _GRAPHICS.replace(body, markup.extended(_OWN.rewrite(graphics, ""), item))


def _generated(graphics: Mapping[str, str]) -> str:
    """Return the generated password, or "" if there is none or it cannot be decrypted."""
    password = graphics.get(GENERATED_PASSWORD, "")
    return "" if at_rest.is_sealed(password) else password


def _is_public(graphics: Mapping[str, str]) -> bool:
    """Return True if LISTEN is set, and is not known to be a loopback address."""
    address = graphics.get("LISTEN") or "localhost"
    try:
        return not ip_address(address).is_loopback
    except ValueError:
        return address != "localhost"
