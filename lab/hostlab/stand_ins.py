"""What hosts of other distributions have, on a host of the lab: firewalld and Python 3.9.

firewalld is only unpacked. Installed, it would filter this machine's own traffic.
"""

import shutil
import subprocess
import tempfile
from pathlib import Path

from lab import conda
from lab.goprograms import NotBuilt
from lab.hostlab.hosts import Host
from lab.hostlab.processes import run

PACKAGES = ("python3-firewall", "python3-nftables", "python3-dbus", "python3-gi", "dbus-daemon")
_FIREWALLD = conda.CACHE.parent / "hostlab" / "firewalld"

_BUS = """\
<busconfig>
  <type>system</type>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <policy context="default">
    <allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/>
  </policy>
</busconfig>
"""
_START = """
export DBUS_SYSTEM_BUS_ADDRESS=unix:path=/run/dbus/system_bus_socket
mkdir -p /run/dbus
[ -e /run/dbus/system_bus_socket ] || dbus-daemon --config-file=/etc/bus.conf --fork >/dev/null 2>&1
tree=/usr/local/firewalld
rm -rf /etc/firewalld
cp -r $tree/etc/firewalld /etc
$tree/usr/sbin/firewalld --default-config $tree/usr/lib/firewalld >/dev/null 2>&1
timeout 120 sh -c "until $tree/usr/bin/firewall-cmd --state; do sleep 0.5; done"
"""
_CLIENT = """\
#!/bin/sh
export DBUS_SYSTEM_BUS_ADDRESS=unix:path=/run/dbus/system_bus_socket
exec /usr/local/firewalld/usr/bin/firewall-cmd "$@"
"""
_STOP = """
pid=$(cat /run/firewalld.pid)
kill $pid
timeout 60 tail --pid $pid -s 0.1 -f /dev/null
"""


def prepare() -> None:
    conda.install("python")
    if not _FIREWALLD.exists():
        _FIREWALLD.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_FIREWALLD.parent) as folder:
            subprocess.run(["apt-get", "-q", "download", "firewalld"], cwd=folder, check=True)
            run("dpkg-deb", "--extract", *Path(folder).glob("*.deb"), f"{folder}/tree")
            Path(folder, "tree").rename(_FIREWALLD)


def start_firewalld(host: Host) -> None:
    """Start it with its defaults, on a bus of the host's own. Both end with the host."""
    if not _FIREWALLD.exists():
        raise NotBuilt("firewalld is not unpacked yet: python -m lab.hostlab prepare-stand-ins")
    if not (tree := host.path("/usr/local/firewalld")).exists():
        shutil.copytree(_FIREWALLD, tree, symlinks=True)
    host.write("/etc/bus.conf", _BUS)
    host.write("/usr/local/bin/firewall-cmd", _CLIENT, 0o755)
    host.run("sh", "-ec", _START, user="root")


def stop_firewalld(host: Host) -> None:
    host.run("sh", "-ec", _STOP, user="root")


def use_oldest_python(host: Host) -> None:
    """Put Python 3.9, as RHEL 9 has it, first in the PATH. Call it before an agent starts."""
    prefix = conda.binary("python").parent.parent
    shutil.copytree(prefix, host.path("/usr/local/python"), symlinks=True)
    host.path("/usr/local/bin/python3").symlink_to("../python/bin/python3")
