"""Runs ``onehost check``, and puts faults into real hosts."""

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from lab.cloudlab.cloud import Cloud
from lab.hostlab.lab import Host

FAILED = 255
_NOTE = re.compile(r"^Note: (.*)\n", re.MULTILINE)


class Fault(NamedTuple):
    """Scripts for root, and the pattern of the finding.

    Without ``repair``, the command in the finding has to repair it.
    """

    cause: str
    finding: str
    repair: str = ""


OLD_RULES = Fault(
    """cp /usr/sbin/nft /run/nft
cat > /run/spoiler <<'END'
#!/bin/sh
sed 's/iifname vmap @nd_targets/iifname . @th,64,128 { "tap" . 1 } drop/' | /run/nft "$@"
END
chmod 755 /run/spoiler; mount --bind /run/spoiler /usr/sbin/nft""",
    "nft refuses the rules of security groups",
    "umount /usr/sbin/nft",
)
"""For Debian 11: its nft gets a raw payload in a concatenation, as in the rules of release 0.6."""


def command(cloud: Cloud, *arguments: str, session: str = "") -> list[str]:
    user, _, password = (session or cloud.client.session).partition(":")
    login = ("--endpoint", cloud.client.endpoint, "--user", user, "--password", password)
    return [str(Path(sys.executable).with_name("onehost")), "check", *arguments, *login]


def onehost_check(cloud: Cloud, *arguments: str, session: str = "") -> tuple[int, str, str]:
    words = command(cloud, *arguments, session=session)
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout, _NOTE.sub("", done.stderr)


def limits(cloud: Cloud, host: Host) -> list[str]:
    """Check a host, and return its notes. They depend on its optional packages."""
    done = subprocess.run(command(cloud, host.address), capture_output=True, text=True, check=False)
    return _NOTE.findall(done.stderr)


def findings(cloud: Cloud, host: Host) -> list[str]:
    """Check a host. Its template must then have the same lines, and the exit code must fit."""
    code, output, errors = onehost_check(cloud, host.address)
    assert output, errors
    *lines, summary = output.splitlines()
    assert summary.startswith(f"{host.address}: {len(lines) or 'no'} problem")
    assert code == (FAILED if lines else 0)
    assert lines == stored(cloud, host)
    return lines


def stored(cloud: Cloud, host: Host) -> list[str]:
    found = cloud.info("host", cloud.host_id(host))
    return [
        f"{severity}: {line}"
        for severity in ("ERROR", "WARNING")
        for line in found.findtext(f"TEMPLATE/{severity}", "").splitlines()
    ]


def as_root(host: Host, script: str) -> str:
    return host.run("bash", "-ec", script, user="root")


def shadow(program: str, script: str) -> str:
    """Return the command that puts a script before a program in the host's PATH."""
    path = f"/usr/local/bin/{program}"
    return f"cat > {path} <<'END'\n#!/bin/bash\n{script}\nEND\nchmod 755 {path}"


@contextmanager
def broken(host: Host, cause: str, repair: str) -> Iterator[None]:
    as_root(host, cause)
    try:
        yield
    finally:
        as_root(host, repair)


def assert_named(cloud: Cloud, host: Host, *faults: Fault) -> None:
    """The check names these faults and nothing else, and nothing after their repair."""
    for fault in faults:
        as_root(host, fault.cause)
    lines: list[str] = []
    try:
        lines = findings(cloud, host)
    finally:
        for fault in faults:
            named = next((it for it in lines if re.search(fault.finding, it)), "")
            fix = re.search(r".*\b[Rr]un (?:on|as)\b[^:`]*: (.*)", named)
            as_root(host, fault.repair or (fix[1] if fix else "true"))
    assert not [it for it in faults if not any(re.search(it.finding, line) for line in lines)], (
        lines
    )
    assert not [line for line in lines if not any(re.search(it.finding, line) for it in faults)]
    assert findings(cloud, host) == []
