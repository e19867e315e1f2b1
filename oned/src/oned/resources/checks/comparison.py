"""Compares a host's check results with those of other machines, and yields warnings as text.

``own`` is the checked host's result, and its peers are other hosts of its cluster. A *storage
stamp* is a number that a host reads from a datastore: hosts that share the storage see the same
one.
"""

from collections.abc import Iterator, Mapping

from oned.agent.protocol.checks import Checked, Identity, Stamp
from oned.resources.checks.plans import Plan

CLOCK_SECONDS = 5
"""How far a host's clock may be from the leader's."""

Peers = Mapping[str, Checked]
"""The answers of the peers, by name."""


def clock(own: Checked, asked: int, answered: int) -> Iterator[str]:
    """Yield a warning if the host's clock is more than ``CLOCK_SECONDS`` from the leader's.

    ``asked`` and ``answered`` are the leader's time before and after the query, in whole seconds.
    So a slow answer causes no warning.
    """
    for seconds, side in (
        (own["ended"] - answered - 1, "ahead of"),
        (asked - own["began"], "behind"),
    ):
        if seconds > CLOCK_SECONDS:
            yield (
                f"Its clock is about {seconds:.0f} seconds {side} the leader's. Guests get the"
                " wrong time, and orders to fence may expire. Use NTP on hosts and servers."
                " Run on the host: sudo timedatectl set-ntp true"
            )


def differing(own: Checked, peers: Peers) -> list[str]:
    """Return the datastore paths whose stamp matches no peer's. They may have just changed."""
    return [
        path
        for path, stamp in own["stamps"].items()
        if not any(_is_same(stamp, stamp, peer["stamps"].get(path)) for peer in peers.values())
    ]


def sharing(own: Checked, peers: Peers, later: Mapping[str, Stamp]) -> Iterator[str]:
    """Yield the warnings of ``unshared``."""
    return (warning for _, warning in unshared(own, peers, later))


def unshared(own: Checked, peers: Peers, later: Mapping[str, Stamp]) -> Iterator[tuple[str, str]]:
    """Yield the path and a warning for each shared datastore that matches no peer's storage.

    ``own`` has the stamps that the host read before the peers did, and ``later`` those it read
    afterwards. One matching peer is enough: a peer that differs is reported by its own check. No
    warning is given if a missing mount explains the difference.
    """
    for path, stamp in own["stamps"].items():
        seen = {
            name: peer["stamps"][path] for name, peer in peers.items() if path in peer["stamps"]
        }
        if any(_is_same(stamp, later.get(path, stamp), other) for other in seen.values()):
            continue
        others = [
            name for name, other in seen.items() if other["is_mounted"] or not stamp["is_mounted"]
        ]
        if others and path not in own.get("unmounted", ()):
            warning = (
                f"{path} is not shared: it is other storage than on {', '.join(others)}."
                " Give all hosts of the cluster the same storage under that name"
            )
            yield path, warning


def _is_same(before: Stamp, after: Stamp, other: Stamp | None) -> bool:
    """Return True if a peer's stamp ``other`` lies between ``before`` and ``after``, inclusive.

    This host read those two before and after the peer, so True means that the storage is shared. A
    missing or zero stamp never matches.
    """
    return other is not None and 0 < before["number"] <= other["number"] <= after["number"]


def migration(own: Checked, peers: Peers) -> Iterator[str]:
    """Yield a warning for each obstacle to migrating VMs from a peer to the checked host.

    The host itself has tested the other direction.
    """
    for peer, answer in peers.items():
        yield from answer["findings"]
        if "identity" in own and "identity" in answer:
            yield from _compatibility(own["identity"], answer["identity"], peer)
        if "firmware" in own:
            yield from _firmware(own["firmware"], answer.get("firmware", {}), peer)


def _firmware(
    own: Mapping[str, list[str]], other: Mapping[str, list[str]], peer: str
) -> Iterator[str]:
    """Yield warnings for UEFI firmware and machine types that ``peer`` has and the host lacks.

    A loader that is named by its path is compared only if both have it, because paths differ
    between releases of a distribution.
    """
    if missing := sorted(
        loader for loader in other.keys() - own.keys() if not loader.startswith("/")
    ):
        yield (
            f"It has no UEFI firmware for {', '.join(missing)}, so such VMs cannot move to it from"
            f" {peer}. Install the same firmware on all hosts, such as the package ovmf"
        )
    common = (name for name in own.keys() & other.keys() if own[name])
    if lacking := {
        machine for name in common for machine in other[name] if machine not in own[name]
    }:
        yield (
            f"It has no UEFI firmware for the machine type {', '.join(sorted(lacking))}, so such"
            f" VMs cannot move to it from {peer}. Give them OS/MACHINE = q35, or install the same"
            " firmware on all hosts"
        )


def _compatibility(own: Identity, other: Identity, peer: str) -> Iterator[str]:
    """Yield warnings if host name, UUID, QEMU or confinement hinder migration from ``peer``."""
    if own["hostname"] == other["hostname"]:
        yield (
            f"It has the same host name as {peer}, so libvirt refuses to migrate between them."
            " Run on the host: sudo hostnamectl set-hostname NAME"
        )
    elif own["uuid"] == other["uuid"] != "":
        yield (
            f"It has the same UUID as {peer}, so libvirt refuses to migrate between them. Set"
            " host_uuid in /etc/libvirt/libvirtd.conf or virtqemud.conf, and restart libvirt"
        )
    if own["qemu"] and own["qemu"] < other["qemu"]:
        has, needs = (".".join(map(str, it["qemu"])) for it in (own, other))
        yield f"Its QEMU {has} may not take running VMs from {peer}. Upgrade it to {needs}"
    if other["confinement"] not in ("", own["confinement"]):
        yield (
            f"Running VMs cannot migrate to it from {peer}, which confines them with"
            f" {other['confinement']}. Enable that on this host"
        )


def fencing(plan: Plan) -> Iterator[str]:
    """Yield a warning if the host lacks a needed fence device, or shares one with another host."""
    if plan.host and plan.needs_device and not plan.host.fence_agent:
        yield (
            "It has no fence device, so HA_POLICY cannot restart its VMs when it fails."
            f" Set FENCE_AGENT and FENCE_IP with `onehost update {plan.host.oid}`"
        )
    if plan.host and plan.twin:
        yield (
            f"It has the same fence device as {plan.twin}, so fencing may power off the wrong host."
            f" Correct FENCE_IP or FENCE_OPTIONS with `onehost update {plan.host.oid}`"
        )


def power(oid: int, executor: str, answer: Checked) -> Iterator[str]:
    """Yield warnings if the fence device of the running host ``oid`` fails, or reports "off".

    ``answer`` comes from ``executor``, the host that has queried the device.
    """
    advice = f"FENCE_* attributes with `onehost update {oid}`"
    for error in answer["findings"]:
        if answer.get("lacks_fence_agent"):
            yield f"{executor} cannot fence it: {error}"
        else:
            yield f"{executor} cannot fence it: {error.rstrip('.')}. Check its {advice}"
    if answer.get("is_on") is False:
        yield (
            "Its fence device says that it is off, so that is the device of another machine, and"
            f" its VMs could run twice. Correct its {advice}"
        )
