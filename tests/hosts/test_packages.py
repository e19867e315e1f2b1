"""The .deb on each Debian and the .rpm under the real rpm, on machines that have no Python."""

import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from oned import __version__
from tests import bytecode
from tests.hosts.debian import WITHOUT_PYTHON
from tests.hosts.installed import Computer, InstalledLab
from tests.hosts.lab import CARD, wait_until
from tools.artifacts import interpreter, packages

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

PYTHON = f"{interpreter.HOME}/bin/python3"
FLOATING = "192.168.150.100"
HINT = "oned bootstrap FLOATING_IP"
FETCH = f"""
{PYTHON} -c 'import sys, urllib.request as it; print(it.urlopen(sys.argv[1]).read())' \
    https://{FLOATING}:2633/console/novnc/core/rfb.js 2>&1"""


@dataclass(frozen=True)
class Manager:
    """A package manager's commands, and how its systems add a CA."""

    install: str
    verify: str
    remove: str
    trust: str


DPKG = Manager(
    "dpkg --path-include='/usr/share/man/*' -i /mnt/{}.deb",  # The lab's Debian excludes them.
    "dpkg --verify onezone",
    "dpkg --purge onezone",
    "cp $CA /usr/local/share/ca-certificates/zone.crt; update-ca-certificates",
)
RPM = Manager(
    "rpm --upgrade --nodeps /mnt/{}.rpm",  # On Debian, its database knows no other package.
    "rpm --verify --nodeps onezone",
    "rpm --erase onezone",
    "install -D -m 644 $CA /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
)


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory, lab: object) -> Path:
    """A folder with `1.deb`, `2.deb`, `1.rpm` and `2.rpm`. The first revision is as released."""
    folder = tmp_path_factory.mktemp("packages")
    made = packages.build(folder=folder) | packages.build(revisions=[2], folder=folder, effort=0)
    assert re.fullmatch(r"onezone_[\d.]+(~dev0)?-1_(amd|arm)64\.deb", made["deb", 1].name)
    assert re.fullmatch(r"onezone-[\d.]+(~dev0)?-1\.(x86_|aarch)64\.rpm", made["rpm", 1].name)
    for (kind, revision), file in made.items():
        file.rename(folder / f"{revision}.{kind}")
    return folder


@pytest.fixture
def machines(tmp_path: Path, built: Path) -> Iterator[InstalledLab]:
    lab = InstalledLab(tmp_path, built)
    try:
        yield lab
    finally:
        lab.end()


def server_process(machine: Computer) -> int:
    return int(machine.shell("systemctl show --property MainPID --value opennebula"))


@pytest.mark.parametrize(
    ("release", "manager"),
    [(11, DPKG), (12, DPKG), (13, DPKG), (11, RPM)],
    ids=["debian-11", "debian-12", "debian-13", "rpm"],
)
def test_a_package_is_installed_used_upgraded_and_removed(
    machines: InstalledLab, release: int, manager: Manager
) -> None:
    (machine,) = machines.boot_computers("server", system=WITHOUT_PYTHON[release])
    assert not machine.shell("find /usr/bin /usr/lib -maxdepth 1 -name 'python3*' -type f")
    assert machine.shell(manager.install.format(1)).count(HINT) == 1
    assert machine.shell("id -u oneadmin; stat -c %U:%a /var/lib/one") == "9869\noneadmin:750\n"
    assert server_process(machine) == 0
    assert "poweroff" in machine.shell("zcat /usr/share/man/man1/onevm.1.gz")
    units = "cd /usr/lib/systemd/system; systemd-analyze verify opennebula*.[st]*[er] 2>&1 || true"
    assert not re.findall(r".*(?:Unknown|Failed to parse).*", machine.shell(units))

    machine.shell(f"oned bootstrap {FLOATING} --interface {CARD} --servers 1")
    machine.shell("oneuser create alice a-long-password")
    machine.shell("systemctl start opennebula-renew opennebula-backup; ls /var/lib/one/backups/*")
    uses_the_machines_authorities_and_time_zones(machine, manager)

    before = server_process(machine)
    assert HINT not in machine.shell(manager.install.format(2))
    assert server_process(machine) not in (0, before)
    wait_until(lambda: "alice" in machine.shell("oneuser list || true"), "the zone is back")
    assert machine.shell("systemctl is-enabled opennebula") == "enabled\n"
    assert machine.shell(manager.verify) == ""

    assert "Kept" in machine.shell(manager.remove)
    assert not machine.shell("grep -ls '^/usr/lib/one/' /proc/[0-9]*/cmdline || true")
    names = "-name one -o -name 'one[a-z]*' -path '/usr/bin/*' -o -name 'opennebula*'"
    assert machine.shell(f"find /usr /etc/systemd {names}") == ""
    machine.shell("test -s /var/lib/one/one.db; test -s /etc/one/ca/ca.key")

    assert "enabled again" in machine.shell(manager.install.format(2))
    assert machine.shell("systemctl is-enabled opennebula") == "enabled\n"
    machine.shell(manager.remove)


def uses_the_machines_authorities_and_time_zones(machine: Computer, manager: Manager) -> None:
    authority = "CA=/etc/one/tls/ca.crt"
    assert "CERTIFICATE_VERIFY_FAILED" in machine.shell(f"{FETCH} || true")
    assert "class RFB" in machine.shell(f"{authority}; export SSL_CERT_FILE=$CA; {FETCH}")
    assert "class RFB" in machine.shell(f"{authority}; {manager.trust}; {FETCH}")

    machine.shell("cp /usr/share/zoneinfo/Europe/Madrid /usr/share/zoneinfo/Europe/Atlantis")
    machine.shell("oneacct --timezone Europe/Atlantis")


def test_the_rpm_declares_what_it_needs_and_owns_no_folder_of_the_system(
    machines: InstalledLab,
) -> None:
    (machine,) = machines.boot_computers("server", system=WITHOUT_PYTHON[11])
    needed = set(machine.shell("rpm -qp --requires /mnt/1.rpm").splitlines())
    assert {"glibc >= 2.31", "ca-certificates", "tzdata", "shadow-utils"} <= needed
    assert "onezone" in machine.shell("rpm -i --test /mnt/1.rpm 2>&1 || true")
    assert machine.shell("rpm --checksig /mnt/1.rpm") == "/mnt/1.rpm: digests OK\n"
    paths = machine.shell("rpm -qlp /mnt/1.rpm").splitlines()
    own = r"/usr/((bin|share/man/man.)/one.*|(lib|share)/one(/.*)?|lib/systemd/system/opennebula.*)"
    others = [path for path in paths if not re.fullmatch(own, path)]
    assert others == ["/etc/needrestart/conf.d/onezone.conf"]

    # What the next test finds in the .deb holds for the .rpm too.
    machine.shell("rpm -i --nodeps --noscripts /mnt/1.rpm; dpkg-deb --control /mnt/1.deb /tmp/deb")
    machine.shell("cd /; md5sum --quiet --check /tmp/deb/md5sums")
    regular = machine.shell("rpm -qlv onezone | grep -c '^-'")
    assert regular == machine.shell("wc -l < /tmp/deb/md5sums")


def test_the_files_suit_debian_11_and_need_no_compiling(built: Path, tmp_path: Path) -> None:
    subprocess.run(["dpkg-deb", "--extract", built / "1.deb", tmp_path], check=True)
    files = [it for it in tmp_path.rglob("*") if it.is_file() and not it.is_symlink()]
    binaries = [it for it in files if it.read_bytes().startswith(b"\x7fELF")]
    assert {"python3.15", "libssl.so.3", "libsqlite3.so.0"} < {it.name for it in binaries}
    headers = subprocess.check_output(["objdump", "--private-headers", *binaries], text=True)
    # Debian 11 has glibc 2.31 and GCC 10. RHEL 9 has glibc 2.34 and GCC 11.
    limits = {"GLIBC": (2, 31), "GCC": (7, 0, 0), "GLIBCXX": (3, 4, 28), "CXXABI": (1, 3, 12)}
    used = re.findall(rf"0x0\d \d+ ({'|'.join(limits)})_([\d.]+)$", headers, re.MULTILINE)
    assert ("GLIBC", "2.17") in used
    assert {it for it in used if tuple(map(int, it[1].split("."))) > limits[it[0]]} == set()
    assert "GLIBC_ABI" not in headers

    pages = {it.name.partition(".")[0] for it in tmp_path.glob("usr/share/man/man[18]/*.gz")}
    assert pages == {it.name for it in tmp_path.glob("usr/bin/*")}

    assert {it.stat().st_mode & 0o7777 for it in files} == {0o644, 0o755}
    sources = [it for it in files if it.suffix == ".py"]
    compiled = (it.parent / "__pycache__" / f"{it.stem}.cpython-315.pyc" for it in sources)
    assert [it for it in compiled if not it.exists()] == []
    assert [it for it in files if str(packages.SOURCE.parent).encode() in it.read_bytes()] == []
    python = tmp_path / PYTHON.lstrip("/")
    assert __version__ in subprocess.check_output([python, "-m", "oned", "--version"], text=True)


def test_programs_start_from_bytecode_whatever_the_times_of_the_files(
    built: Path, tmp_path: Path
) -> None:
    subprocess.run(["dpkg-deb", "--extract", built / "1.deb", tmp_path], check=True)
    for source in tmp_path.rglob("*.py"):
        os.utime(source, (1, 1))
    python = (tmp_path / PYTHON.lstrip("/"), "-IBv")
    for program in (("-c", bytecode.IMPORT_SERVER), (tmp_path / "usr/bin/onevm", "list", "--help")):
        done = subprocess.run([*python, *program], capture_output=True, text=True, check=True)
        assert bytecode.compiled_sources(done.stderr) == []


def test_shellcheck_accepts_the_scripts() -> None:
    subprocess.run(["shellcheck", packages.SOURCE / "maintainer-script"], check=True)
