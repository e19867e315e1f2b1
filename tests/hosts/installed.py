"""Hosts that boot systemd from a Debian of their own, to install packages on.

As the others they are namespaces. Each has a cgroup, which systemd needs to tell services apart.
"""

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from tests.hosts.debian import USUAL, Debian
from tests.hosts.lab import Lab, Machine

KINDS = ("--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup")
BOOT_SECONDS = 120

GROUP = """
set -e
mkdir -p "$2/groups"
mount -t cgroup2 none "$2/groups"
mkdir -p "$2/groups/$4"
echo $$ > "$2/groups/$4/cgroup.procs"
exec unshare --mount --uts --ipc --net --pid --cgroup --fork --kill-child sh -c "$0" sh "$@"
"""

FREEZE = """
mount -t cgroup2 none /mnt
echo "$2" > "/mnt/$1/cgroup.freeze"
until grep -q "frozen $2" "/mnt/$1/cgroup.events"; do sleep 0.01; done
"""

UNGROUP = """
mount -t cgroup2 none /mnt
for attempt in $(seq 100); do
    find "/mnt/$1" -depth -type d -exec rmdir {} + 2> /dev/null
    [ -d "/mnt/$1" ] || exit 0
    sleep 0.1
done
"""

BOOT = """
set -e
root=$1 folder=$2 name=$3 shared=$5 new=$2/new
mkdir -p "$folder/disk" "$folder/work" "$new"
mount -t overlay -o "lowerdir=$root,upperdir=$folder/disk,workdir=$folder/work" overlay "$new"
mount -t proc proc "$new/proc"
mount -t sysfs sysfs "$new/sys"
mount -t cgroup2 cgroup2 "$new/sys/fs/cgroup"
for each in dev run tmp; do mount -t tmpfs -o mode=755 tmpfs "$new/$each"; done
chmod 1777 "$new/tmp"
mkdir "$new/dev/pts" "$new/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts "$new/dev/pts"
ln -s pts/ptmx "$new/dev/ptmx"
ln -s /proc/self/fd "$new/dev/fd"
for each in null zero full random urandom tty; do
    touch "$new/dev/$each"
    mount --bind "/dev/$each" "$new/dev/$each"
done
mount --bind "$shared" "$new/mnt"
hostname "$name"
echo "$name" > "$new/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" > "$new/etc/hosts"
ip link set lo up
cd "$new"
mkdir -p old
pivot_root . old
umount -l old
echo ready
exec env -i container=lab PATH=/usr/sbin:/usr/bin:/sbin:/bin /sbin/init < /dev/null > /dev/null 2>&1
"""


class Computer(Machine):
    """A host with systemd, on which nothing is installed yet.

    Args:
        folder: of its files, which it boots from again.
        name: of the host.
        group: of its processes; unique on the machine that this runs on.
        shared: a folder that it has as `/mnt`.
        system: what it boots.
    """

    def __init__(
        self, folder: Path, name: str, group: str, shared: Path, system: Debian = USUAL
    ) -> None:
        self._inside: list[str] = []
        self._processes: list[subprocess.Popen[str]] = []
        self._group = group
        words = (system.root(), folder, name, group, shared)
        holder = self.start("unshare", "--mount", "sh", "-c", GROUP, BOOT, *words)
        assert holder.stdout is not None
        assert holder.stdout.readline() == "ready\n"
        children = Path(f"/proc/{holder.pid}/task/{holder.pid}/children")
        self.pid = int(children.read_text())
        enter = ("nsenter", "-t", str(self.pid), *KINDS, "--root", "--wd")
        self._inside = [*enter, "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"]

    def wait_until_up(self) -> None:
        """Until systemd has started what there is."""
        deadline = time.monotonic() + BOOT_SECONDS
        state = ""
        while state not in ("running", "degraded"):
            assert time.monotonic() < deadline, f"systemd says {state}"
            command = [*self._inside, "systemctl", "is-system-running", "--wait"]
            state = subprocess.run(
                command, capture_output=True, text=True, check=False
            ).stdout.strip()
            time.sleep(0.05)

    def freeze(self, *, frozen: bool) -> None:
        """Stop everything that runs on it, as SIGSTOP does, or let it go on."""
        self._with_groups(FREEZE, self._group, int(frozen))

    def cut_power(self) -> None:
        """Kill everything that runs on it, all at once."""
        os.kill(self.pid, signal.SIGKILL)
        self.end()

    def end(self) -> None:
        """End all processes, and remove their group."""
        super().end()
        self._with_groups(UNGROUP, self._group)

    @staticmethod
    def _with_groups(script: str, *arguments: object) -> None:
        command = ("unshare", "--mount", "sh", "-c", script, "sh", *map(str, arguments))
        subprocess.run(command, check=True)

    def shell(self, script: str) -> str:
        """What a script prints, run as root."""
        return self.run("sh", "-ec", script)


class InstalledLab(Lab):
    """Hosts with systemd beside the plain ones."""

    def __init__(self, folder: Path, shared: Path) -> None:
        super().__init__(folder)
        self._shared = shared
        self.computers: dict[str, Computer] = {}

    def boot_computers(self, *names: str, system: Debian = USUAL) -> list[Computer]:
        """Switch hosts with systemd on, at the same time, with the files that they had."""
        for name in names:
            folder = self.folder(name)
            folder.mkdir(exist_ok=True)
            group = f"onezone-{folder.stat().st_ino}-{name}"
            computer = self.computers[name] = Computer(folder, name, group, self._shared, system)
            self.connect(name, computer)
            # Nobody is there: that there is a way out tells a machine which address is its own.
            computer.run("ip", "route", "add", "default", "via", f"{self.subnet}.254")
        computers = [self.computers[name] for name in names]
        for computer in computers:
            computer.wait_until_up()
        return computers


def at_once(computers: Sequence[Computer], script: str) -> list[str]:
    """Run a script on several hosts at the same time."""
    running = [computer.start("sh", "-ec", f"exec 2>&1; {script}") for computer in computers]
    outputs = [process.communicate()[0] for process in running]
    for process, output in zip(running, outputs, strict=True):
        assert process.returncode == 0, output
    return outputs
