"""Prints the answer of ``one.vm.why`` and ``one.template.dryrun``."""

lazy from lxml.etree import _Element

from oned.cli.terminal import echo


def print_placement(found: _Element) -> bool:
    """Print the scheduler's chosen host and its verdict on each host. Return True if one fits."""
    for note in found.iterfind("NOTE"):
        echo(f"{note.text}.")
    if chosen := found.findtext("CHOICE/HOST_ID"):
        echo(f"Best placement: host {chosen}, system datastore {found.findtext('CHOICE/DS_ID')}")
    for nic in found.iterfind("NIC"):
        echo(f"NIC {nic.findtext('NIC_ID')}: network {nic.findtext('NETWORK_ID')}")
    rows = [
        [host.findtext(tag, "") for tag in ("ID", "NAME", "REASON")]
        for host in found.iterfind("HOST")
    ]
    if rows:
        rows.insert(0, ["ID", "HOST", "VERDICT"])
        width = max(len(name) for _, name, _ in rows)
        for oid, name, reason in rows:
            echo(f"{oid:>4} {name:<{width}} {reason or ('Best' if oid == chosen else 'Fits')}")
    return bool(chosen)
