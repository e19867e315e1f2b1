"""Judges what the answers of two machines show together."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from oned.agent.protocol.checks import Checked, Identity, Stamp
from oned.resources.checks.plans import Plan

CLOCK_SECONDS = 5
"""How far a host's clock may be from the leader's."""

Peers = Mapping[str, Checked]
"""The answers of the peers, by name."""


def clock(own: Checked, asked: int, answered: int) -> Iterator[str]:
    """Compare with the leader's whole seconds around the query. A slow answer proves nothing."""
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
    """List the datastores that look like those of no peer. They may have just changed."""
    return [
        path
        for path, stamp in own["stamps"].items()
        if not any(_is_same(stamp, stamp, it["stamps"].get(path)) for it in peers.values())
    ]


def sharing(own: Checked, peers: Peers, later: Mapping[str, Stamp]) -> Iterator[str]:
    """Judge shared datastores. The peers looked between ``own`` and ``later``.

    One peer with the same storage is enough: the check of the odd host names the others.
    """
    for path, stamp in own["stamps"].items():
        seen = {name: it["stamps"][path] for name, it in peers.items() if path in it["stamps"]}
        if any(_is_same(stamp, later.get(path, stamp), it) for it in seen.values()):
            continue
        others = [name for name, it in seen.items() if it["is_mounted"] or not stamp["is_mounted"]]
        if others and not any(f"{path} is not mounted" in it for it in own["findings"]):
            yield (
                f"{path} is not shared: it is other storage than on {', '.join(others)}."
                " Give all hosts of the cluster the same storage under that name"
            )


def _is_same(before: Stamp, after: Stamp, other: Stamp | None) -> bool:
    return other is not None and 0 < before["number"] <= other["number"] <= after["number"]


def migration(name: str, own: Checked, peers: Peers) -> Iterator[str]:
    """Judge the way from each peer to this host. The host itself has tried the other direction."""
    if closed := {peer: it["ports"] for peer, it in peers.items() if it["ports"]}:
        ports = " and ".join(map(str, sorted({port for it in closed.values() for port in it})))
        yield (
            f"VMs cannot migrate live to it: {', '.join(closed)} cannot connect to {name} at port"
            f" {ports}. Open libvirt's migration ports between the hosts, by default TCP 49152"
            " to 49215. To open them to all sources in firewalld, run on the host: sudo"
            " firewall-cmd --permanent --add-port 49152-49215/tcp && sudo firewall-cmd --reload"
        )
    for peer, answer in peers.items():
        yield from answer["findings"]
        if "identity" in own and "identity" in answer:
            yield from _compatibility(own["identity"], answer["identity"], peer)
        if "firmware" in own:
            yield from _firmware(own["firmware"], answer.get("firmware", {}), peer)


def _firmware(
    own: Mapping[str, list[str]], other: Mapping[str, list[str]], peer: str
) -> Iterator[str]:
    """A loader's path counts only if both have it: each release of a distribution has others."""
    if missing := sorted(it for it in other.keys() - own.keys() if not it.startswith("/")):
        yield (
            f"It has no UEFI firmware for {', '.join(missing)}, so such VMs cannot move to it from"
            f" {peer}. Install the same firmware on all hosts, such as the package ovmf"
        )
    common = (name for name in own.keys() & other.keys() if own[name])
    if lacking := {it for name in common for it in other[name] if it not in own[name]}:
        yield (
            f"It has no UEFI firmware for the machine type {', '.join(sorted(lacking))}, so such"
            f" VMs cannot move to it from {peer}. Give them OS/MACHINE = q35, or install the same"
            " firmware on all hosts"
        )


def _compatibility(own: Identity, other: Identity, peer: str) -> Iterator[str]:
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
    """Judge the settings of the host's fence device."""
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
    """Judge the status that another host got from the fence device of a host that is running."""
    advice = f"FENCE_* attributes with `onehost update {oid}`"
    for error in answer["findings"]:
        if "is not installed" in error:
            yield f"{executor} cannot fence it: {error}"
        else:
            yield f"{executor} cannot fence it: {error.rstrip('.')}. Check its {advice}"
    if answer.get("is_on") is False:
        yield (
            "Its fence device says that it is off, so that is the device of another machine, and"
            f" its VMs could run twice. Correct its {advice}"
        )
