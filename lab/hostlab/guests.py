"""The lab's guests: a small Linux that answers HTTP, a bare boot sector, and a real Debian."""

import hashlib
import json
import os
import shlex
import subprocess
import tempfile
from base64 import b64decode
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from lab import goprograms
from lab.hostlab.processes import PATH, LabError, run
from lab.processes import wait_until

SOURCE = Path(__file__).resolve().parent / "guest"
DEBIAN_SOURCE = SOURCE.with_name("debian")
DHCP_SOURCE = SOURCE.with_name("dhcp-guest")
UEFI_SOURCE = SOURCE.with_name("uefi")
INSTALLER_SOURCE = SOURCE.with_name("installer")
WRITER_SOURCE = SOURCE.with_name("writer")
CACHE = goprograms.CACHE.parent / "hostlab"
LINUX_MEMORY_MB = 128
TINY_MEMORY_MB = 16
DEBIAN_MEMORY_MB = 512
UEFI_MEMORY_MB = 384
PROBE_SECONDS = 10
"""With KVM the guest boots in about a second. If it takes this long, emulation is faster."""


def linux() -> Path:
    """A qcow2 image. Beside it are its vmlinuz, initrd and cmdline."""
    return _built("disk.qcow2")


def dhcp() -> Path:
    """A qcow2 image of the Linux guest that has no context and uses only DHCP. See ``ask``."""
    return _built("dhcp.qcow2", DHCP_SOURCE, "prepare", str(folder(SOURCE)))


def tiny() -> Path:
    """A raw image of 1 MiB that counts its boots and obeys the power button."""
    return _built("tiny.raw")


def writer(*, heavy: bool = False) -> Path:
    """A tiny guest that writes a sector 18 times a second; if ``heavy``, 4.5 MiB/s on 16 MiB."""
    return _built("heavy-writer.raw" if heavy else "writer.raw", WRITER_SOURCE)


def installer() -> Path:
    """An ISO that turns the screen blue, waits for a key, and writes the tiny guest to the disk."""
    return _built("installer.iso", INSTALLER_SOURCE)


def debian() -> Path:
    """A qcow2 image with Debian's kernel, initramfs, growroot, systemd and cloud-init."""
    return _built("debian.qcow2", DEBIAN_SOURCE, "prepare-debian")


def uefi() -> Path:
    """A qcow2 image for Secure Boot, which keeps a counter in its TPM and one in its firmware."""
    return _built("uefi.qcow2", UEFI_SOURCE, "prepare-uefi")


def tiny_boots(disk: Path) -> int:
    """How often a copy of the tiny guest has booted, reboots and resets included."""
    with disk.open("rb") as file:
        file.seek(512)
        return int.from_bytes(file.read(2), "little")


def page(address: str, path: str = "/", seconds: float = 10) -> dict[str, Any]:
    """What the Linux guest says about itself; empty if it does not answer."""
    # A short timeout to connect: the kernel would only retry once a second.
    with closing(HTTPConnection(address, timeout=0.1)) as connection:
        try:
            connection.connect()
            connection.sock.settimeout(seconds)
            connection.request("GET", path)
            return dict(json.load(connection.getresponse()))
        except OSError, HTTPException, ValueError:
            return {}


def details(address: str) -> dict[str, Any]:
    """The Linux guest's CPUs, memory, disks, NICs and context; empty if it does not answer."""
    if found := page(address, "/cgi-bin/details"):
        assignments = shlex.split(b64decode(found["context"]).decode(), comments=True)
        found["context"] = dict(each.split("=", 1) for each in assignments)
    return found


def ask(address: str, question: str) -> str:
    """Return the answer of the DHCP guest at HOST or HOST:PORT, or "" if it has none.

    ``lease`` returns its address, MTU, router, name server and search domain; ``sender`` the
    address that it sees the question come from; ``resolve=NAME`` an IPv4 address; and
    ``fetch=URL`` the MD5 digest of that file.
    """
    return str(page(address, f"/cgi-bin/ask?{question}", 120).get("answer", ""))


def wait_for_page(address: str, seconds: float = 120) -> dict[str, Any]:
    found: dict[str, Any] = {}

    def answers() -> bool:
        found.update(page(address))
        return bool(found)

    wait_until(answers, f"answering: http://{address}/", seconds)
    return found


def boots_with(accelerator: str, seconds: float = PROBE_SECONDS) -> bool:
    """Whether Linux boots with ``kvm`` or ``tcg``. Some machines' /dev/kvm hangs guests."""
    command = [
        *("timeout", "--kill-after=1", str(seconds), "qemu-system-x86_64", "-accel", accelerator),
        *("-m", str(LINUX_MEMORY_MB), "-nodefaults", "-display", "none", "-serial", "stdio"),
        *("-drive", f"file={linux()},if=virtio,snapshot=on"),
    ]
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as qemu:
        assert qemu.stdout is not None
        try:
            return any(b"GUEST READY" in line for line in qemu.stdout)
        finally:
            qemu.terminate()


def build(source: Path = SOURCE, *arguments: str) -> None:
    """Build the guests, once for each state of their sources and arguments."""
    if folder(source, *arguments).exists():
        return
    print("building the lab's guests (a few minutes)", flush=True)
    run("apt-get", "update", "-q")  # mirrors drop the kernels of old package lists
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        built = Path(work, "guests")
        environment = os.environ | {"PATH": PATH}
        command = [str(source / "build"), str(built), *arguments]
        if subprocess.run(command, env=environment, check=False).returncode:
            raise LabError("the guests could not be built: see the messages above")
        built.rename(folder(source, *arguments))


def folder(source: Path, *arguments: str) -> Path:
    sources = b"".join(file.read_bytes() for file in sorted(source.iterdir()))
    sources += " ".join(arguments).encode()
    return CACHE / f"guests-{hashlib.sha256(sources).hexdigest()[:12]}"


def _built(name: str, source: Path = SOURCE, verb: str = "prepare", *arguments: str) -> Path:
    if not (file := folder(source, *arguments) / name).exists():
        raise goprograms.NotBuilt(f"the lab's guests are not built: python -m lab.hostlab {verb}")
    return file
