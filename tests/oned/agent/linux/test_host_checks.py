"""What the agent makes of addresses, file headers and libvirt's output. Nothing here connects."""

import os
import random
import struct

import pytest

from oned.agent.errors import Failed
from oned.agent.formats import contents, iso
from oned.agent.linux import libvirt, programs
from oned.agent.protocol import LOOPBACK
from oned.agent.transfers.urls import check_address


@pytest.mark.parametrize(
    ("kind", "addresses"),
    [
        (
            "loopback",
            "127.0.0.1 127.9.9.9 0.0.0.0 :: ::1 ::1%1 ::ffff:7f00:1 ::ffff:0:0 ::127.0.0.1",
        ),
        ("link-local", "169.254.0.1 fe80::1%eth0 ::ffff:169.254.0.1 64:ff9b::169.254.0.1"),
        ("cloud metadata", "100.100.100.200 fd00:ec2::254"),
        ("private", "172.31.0.1 192.168.0.1 100.64.0.1 0.1.2.3 224.0.0.1 ::ffff:192.168.0.1"),
        ("private", "fd12::1 fec0::1 64:ff9b::172.16.0.1 64:ff9b:1::1 2002:c0a8:1:: 2001::1"),
    ],
)
def test_restricted_addresses(kind, addresses):
    for address in addresses.split():
        with pytest.raises(Failed, match=f"it is a {kind} address"):
            check_address(address, ["10.0.0.0/8", "nonsense"])


def test_safe_addresses_allow_only_what_they_name():
    for address in ("10.0.0.1", "::ffff:10.0.0.1", "::1", "169.254.7.7"):
        check_address(address, [*LOOPBACK, "169.254.7.0/24", "10.0.0.0/24"])
    for public in ("172.32.0.1", "2600::1", "::ffff:11.0.0.1", "64:ff9b::11.0.0.1"):
        check_address(public, [])
    with pytest.raises(Failed, match="cloud metadata"):
        check_address("100.100.100.200", ["100.64.0.0/10"])
    with pytest.raises(Failed, match="link-local"):
        check_address("169.254.8.7", [*LOOPBACK, "169.254.7.0/24"])


@pytest.mark.parametrize(
    ("start", "kind"),
    [
        (b"PK\x03\x04\x14\0", "zip"),
        (b"# Disk DescriptorFile\r\n", "-flat.vmdk"),
        (b"7z\xbc\xaf\x27\x1c\0", "7z"),
        (b"\xef\xbb\xbf\r\n <!DOCTYPE html>", "HTML"),
        ("<HTML>".encode("utf-16"), "HTML"),
        (b'<?xml version="1.0"?><Error>', "XML"),
        (b'{"error": "denied"}', "JSON"),
        (b"version https://git-lfs.github.com/spec/v1", "Git LFS"),
    ],
)
def test_other_files_are_named(start, kind):
    with pytest.raises(Failed, match=kind):
        contents.check_kind(start)


def _mbr(kind: int, sectors: int) -> bytes:
    return struct.pack("<450xB3xII48x2s", kind, 2048, sectors, b"\x55\xaa")


_GPT = struct.pack("<8s64xQII424x16s24xQ", b"EFI PART", 2, 128, 128, b"linux", 4095)
_CD = iso.build("CD", "context.sh", b"x")


@pytest.mark.parametrize(
    ("start", "size"),
    [
        (_mbr(0x83, 2048), 2 << 20),
        (_mbr(0xEE, 2**32 - 1) + _GPT, 2 << 20),
        (struct.pack("<1028xI16xI28x2s", 512, 2, b"\x53\xef"), 2 << 20),
        (_CD, len(_CD)),
    ],
    ids=["mbr", "gpt", "ext4", "iso"],
)
def test_a_raw_disk_must_hold_what_it_declares(start, size):
    contents.check_kind(start)
    contents.check_length(start, size)
    with pytest.raises(Failed, match=f"cut off.* need {size}"):
        contents.check_length(start, size - 1)


def test_a_raw_disk_may_hold_anything_else():
    for start in (bytes(4096), b"<a" + bytes(510), random.Random(0).randbytes(65536), _mbr(0, 9)):
        assert contents.check_kind(start) is None
        assert contents.check_length(start, len(start)) is None


def test_a_starting_domain_is_not_halted():
    states = [(1, 1), (3, 11), (3, 5), (3, 0), (6, 1), (7, 0)]
    text = "".join(
        f"Domain: 'one-{oid}'\n  state.state={state}\n  state.reason={reason}\n\n"
        for oid, (state, reason) in enumerate(states)
    )
    assert libvirt.parse_halted(text) == {
        "one-2": "paused (I/O error)",
        "one-3": "paused (unknown)",
        "one-4": "crashed",
        "one-5": "pmsuspended",
    }


def test_the_advice_names_the_libvirt_daemon_in_use(tmp_path):
    for path, unit in (
        ("usr/sbin/libvirtd", "libvirtd"),
        ("usr/sbin/virtqemud", "virtqemud"),
        ("etc/systemd/system/multi-user.target.wants/libvirtd.service", "libvirtd"),
        ("run/systemd/units/invocation:virtqemud.service", "virtqemud"),
    ):
        (tmp_path / path).mkdir(parents=True)
        assert libvirt.daemon_unit(str(tmp_path)) == unit


def test_the_advice_never_names_a_masked_daemon(tmp_path):
    """one-deploy masks virtqemud, which leaves its program and the links that enabled it."""
    for path in ("usr/sbin/virtqemud", "etc/systemd/system/sockets.target.wants/virtqemud.socket"):
        (tmp_path / path).mkdir(parents=True)
    (tmp_path / "etc/systemd/system/virtqemud.service").symlink_to(os.devnull)
    assert libvirt.daemon_unit(str(tmp_path)) == "libvirtd"


@pytest.mark.integration
async def test_programs_get_their_input_without_memfd_create(monkeypatch):
    monkeypatch.delattr(os, "memfd_create", raising=False)
    assert await programs.run("cat", text="input") == "input"
