"""etcd: three members of Debian's package, called over gRPC or over its JSON gateway."""

import base64
import http.client
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from benchmarks.generator import LOOPBACK, Load
from benchmarks.systems.system import PAYLOAD, SERVERS, Children, http_request
from lab.processes import Child, free_ports, wait_until

NAME_GRPC, NAME_JSON = "etcd, gRPC", "etcd, JSON"
_KEY = "client-{:03}"


def _field(number: int, value: bytes) -> bytes:
    """Encode a protobuf bytes field that is shorter than 2**14."""
    size = len(value)
    length = bytes([size]) if size < 0x80 else bytes([size & 0x7F | 0x80, size >> 7])  # noqa: PLR2004
    return bytes([number << 3 | 2]) + length + value


class Etcd(Children):
    """A cluster with default settings."""

    durability = "fdatasync on a majority (WAL)"
    names = tuple(f"etcd-{number}" for number in range(SERVERS))

    def __init__(self, *, grpc: bool) -> None:
        super().__init__()
        self._grpc = grpc
        self._ports: dict[str, int] = {}
        self.name = NAME_GRPC if grpc else NAME_JSON
        self.interface = "gRPC KV/Put" if grpc else "HTTP POST /v3/kv/put (gateway)"

    def missing(self) -> str:
        return "" if shutil.which("etcd") else "apt-get install etcd-server"

    def version(self) -> str:
        done = subprocess.run(["etcd", "--version"], capture_output=True, text=True, check=False)
        return done.stdout.partition("\n")[0].rpartition(" ")[2]

    def start(self, directory: Path) -> None:
        directory.mkdir()
        ports = free_ports(2 * SERVERS)
        self._ports = dict(zip(self.names, ports, strict=False))
        peers = {
            name: f"http://{self._peer_host(name)}:{port}"
            for name, port in zip(self.names, ports[SERVERS:], strict=True)
        }
        cluster = ",".join(f"{name}={peer}" for name, peer in peers.items())
        for name, peer in peers.items():
            client = f"http://{self.host(name)}:{self._ports[name]}"
            command = ["etcd", "--name", name, "--data-dir", str(directory / name)]
            command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
            command += ["--listen-client-urls", client, "--advertise-client-urls", client]
            command += ["--initial-cluster", cluster, "--initial-cluster-state", "new"]
            self.children[name] = Child(command, directory / f"{name}.log")
            self._launch(name)
        self.leader()

    def port(self, server: str) -> int:
        """A member's port for clients."""
        return self._ports[server]

    def _peer_host(self, _server: str, /) -> str:
        return LOOPBACK

    def _launch(self, server: str) -> None:
        self.children[server].start()

    def _post(self, server: str, path: str) -> dict[str, Any]:
        connection = http.client.HTTPConnection(self.host(server), self._ports[server], timeout=2)
        try:
            connection.request("POST", path, b"{}")
            found: dict[str, Any] = json.loads(connection.getresponse().read())
            return found
        except OSError, ValueError, http.client.HTTPException:
            return {}
        finally:
            connection.close()

    def leads(self, server: str) -> bool:
        status = self._post(server, "/v3/maintenance/status")
        return bool(status.get("leader")) and status["leader"] == status["header"]["member_id"]

    def leader(self) -> str:
        found: list[str] = []

        def leads() -> bool:
            found.extend(filter(self.leads, self.children))
            return bool(found)

        wait_until(leads, "led")
        return found[-1]

    def restart(self) -> None:
        for name, child in self.children.items():
            if child.has_ended():
                self._launch(name)
        wait_until(self._agree, "whole")

    def _agree(self) -> bool:
        leaders = {self._post(name, "/v3/maintenance/status").get("leader") for name in self.names}
        return len(leaders) == 1 and all(leaders)

    def writes(self, server: str, clients: int) -> Load:
        keys = [_KEY.format(number) for number in range(clients)]
        port = self._ports[server]
        if self._grpc:
            value = _field(2, PAYLOAD.encode())
            calls = tuple(_field(1, key.encode()) + value for key in keys)
            return Load(port, calls, grpc_path="/etcdserverpb.KV/Put")
        bodies = [_json(key=key, value=PAYLOAD) for key in keys]
        calls = tuple(_request(port, "/v3/kv/put", body) for body in bodies)
        return Load(port, calls, b'"revision"', host=self.host(server))

    def reads(self, server: str, clients: int) -> dict[str, Load]:
        key, port = _KEY.format(0), self._ports[server]
        if self._grpc:
            call, serializable = _field(1, key.encode()), b"\x38\x01"
            return {
                kind: Load(port, (message,) * clients, grpc_path="/etcdserverpb.KV/Range")
                for kind, message in (
                    ("Range, leader, linearizable", call),
                    ("Range, leader, serializable", call + serializable),
                )
            }
        call = _request(port, "/v3/kv/range", _json(key=key))
        follower = next(it for name, it in self._ports.items() if name != server)
        other = _request(follower, "/v3/kv/range", _json(key=key))
        return {
            "Range, leader, linearizable": Load(port, (call,) * clients, b'"kvs"'),
            "Range, follower, linearizable": Load(follower, (other,) * clients, b'"kvs"'),
        }


def _json(**fields: str) -> bytes:
    encoded = {name: base64.b64encode(value.encode()).decode() for name, value in fields.items()}
    return json.dumps(encoded).encode()


def _request(port: int, path: str, body: bytes) -> bytes:
    return http_request(port, "POST", path, body, "application/json")
