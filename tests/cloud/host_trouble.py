"""Trouble for a host, and VMs that meet it."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from lab.hostlab.lab import Host

# A FUSE mount that nobody serves blocks like a hard NFS mount without its server.
HANGING_MOUNT = """
[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
mkdir -p "$0" && exec 3<>/dev/fuse || exit
mount -icn -t "${1:-fuse}" -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other none "$0" || exit
echo; read _
exec 3>&-; umount -icl "$0"
"""


@contextmanager
def running_on(host: Host, *command: str) -> Iterator[None]:
    """Run a program that prints a line when it is ready, and ends with its input."""
    login = [*host.ssh("root"), shlex.join(command)]
    with subprocess.Popen(login, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield
