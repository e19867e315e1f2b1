"""Network namespaces that stand in for guests where only their packets matter."""

import ctypes
import fcntl
import socket
import struct
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

_CLONE_NEWNET, _CLONE_NEWNS = 0x4000_0000, 0x2_0000
_SIOCETHTOOL, _ETHTOOL_STXCSUM = 0x8946, 0x17


class Station:
    """A thread in a new network namespace. ``stack`` closes both, and the station's sockets."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack, self._thread = stack, stack.enter_context(ThreadPoolExecutor(1))
        if self.call(lambda: ctypes.CDLL(None).unshare(_CLONE_NEWNET)):
            raise PermissionError("a network namespace needs root")
        self.pid = self.call(threading.get_native_id)

    def call[T](self, work: Callable[[], T]) -> T:
        return self._thread.submit(work).result()

    def run(self, *command: str, stdin: str = "") -> str:
        return self.call(lambda: subprocess.check_output(command, input=stdin, text=True))

    def start(self, *command: str) -> subprocess.Popen[bytes]:
        """Start a daemon, which is killed with the station."""
        guarded = "setpriv", "--pdeathsig", "KILL", *command
        process = self._stack.enter_context(self.call(lambda: subprocess.Popen(guarded)))
        self._stack.callback(process.kill)
        return process

    def own_files(self) -> None:
        """Give the station an empty /run, and a /sys with its own interfaces."""
        if self.call(lambda: ctypes.CDLL(None).unshare(_CLONE_NEWNS)):
            raise PermissionError("a mount namespace needs root")
        self.run("mount", "--make-rprivate", "/")
        self.run("mount", "-t", "sysfs", "none", "/sys")
        self.run("mount", "-t", "tmpfs", "none", "/run")

    def ip(self, *lines: str) -> None:
        self.run("ip", "-batch", "-", stdin="\n".join(lines))

    def plug(self, pid: int, tap: str, mac: str, *addresses: str) -> None:
        """Create eth0, whose other end is ``tap`` in the namespace of a process."""
        self.ip(
            f"link add eth0 address {mac} up type veth peer name {tap} netns {pid}",
            *(f"address add {it} dev eth0 {'nodad' if ':' in it else ''}" for it in addresses),
        )

    def compute_checksums(self, name: str = "eth0") -> None:
        """Turn their offloading off: the userspace datapath of Open vSwitch would not add them."""
        setting = (ctypes.c_uint32 * 2)(_ETHTOOL_STXCSUM, 0)
        request = struct.pack("16sP16x", name.encode(), ctypes.addressof(setting))
        fcntl.ioctl(self.open(socket.AF_INET, socket.SOCK_DGRAM), _SIOCETHTOOL, request)

    def open(self, family: int, kind: int, protocol: int = 0) -> socket.socket:
        return self._stack.enter_context(self.call(lambda: socket.socket(family, kind, protocol)))

    def bind(self, address: str, port: int = 0, kind: int = socket.SOCK_DGRAM) -> socket.socket:
        bound = self.open(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind((address, port))
        return bound


def arrives(source: socket.socket, target: socket.socket, seconds: float, size: int = 1) -> bool:
    """Send a datagram, or data over a connection, and wait for it."""
    source.sendto(bytes(size), target.getsockname())
    target.settimeout(seconds)
    with suppress(TimeoutError):
        return bool(target.recv(65536))
    return False


def connect(client: socket.socket, listener: socket.socket) -> tuple[socket.socket, socket.socket]:
    """Return both ends of a new TCP connection. The caller closes the second."""
    listener.listen()
    client.settimeout(10)
    client.connect(listener.getsockname())
    return client, listener.accept()[0]
