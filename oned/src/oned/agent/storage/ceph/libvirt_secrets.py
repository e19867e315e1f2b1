"""Passes a Ceph user's key from the host's keyring to libvirt. The key never leaves the host."""

from __future__ import annotations

from contextlib import suppress

from oned.agent.errors import Failed
from oned.agent.linux import files, libvirt, programs
from oned.agent.protocol.disk_types.ceph import Ceph

_STDIN = "/proc/self/fd/0"
_ANSWER_SECONDS = 20


async def provide(ceph: Ceph) -> None:
    """Define the secret, or renew its value. One that an administrator defined stays as it is."""
    uuid = ceph["secret"]
    usage = f"onezone-{uuid}"
    listed = await libvirt.query("secret-list")
    if uuid in listed and usage not in listed:
        return
    key = await _read_key(ceph)
    if uuid not in listed:
        xml = (
            f"<secret ephemeral='no' private='yes'><uuid>{uuid}</uuid>"
            f"<usage type='ceph'><name>{usage}</name></usage></secret>"
        )
        await libvirt.change("secret-define", _STDIN, text=xml, seconds=_ANSWER_SECONDS)
    await libvirt.change(
        "secret-set-value", uuid, f"--file={_STDIN}", text=key, seconds=_ANSWER_SECONDS
    )


async def _read_key(ceph: Ceph) -> str:
    """Return the user's key from CEPH_KEY if set, else from a keyring; or raise ``Failed``."""
    name = f"--name=client.{ceph['user']}"
    if ceph["key_file"]:
        if key := await files.read(ceph["key_file"]):
            return key.decode(errors="replace").strip()
        raise Failed(f"The datastore's CEPH_KEY {ceph['key_file']} is missing or empty")
    config = [f"--conf={ceph['config']}"] if ceph["config"] else []
    output = await programs.run("ceph-conf", name, *config, "--show-config-value", "keyring")
    keyrings = output.replace(",", " ").split()
    for keyring in keyrings:
        with suppress(programs.ProgramFailed):
            return (await programs.run("ceph-authtool", keyring, name, "--print-key")).strip()
    raise Failed(
        f"oneadmin cannot read a key of client.{ceph['user']} in any of: {', '.join(keyrings)}"
    )
