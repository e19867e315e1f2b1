"""Three real servers, each at its own loopback address, with a resolver that a test controls."""

import json
import signal
from pathlib import Path

from lab.processes import free_ports, wait_until
from lab.zonelab.installation import Machine
from oned.agent.trust import client_context
from oned.cli.client import Client
from oned.cli.toolkit.own_zone import local_status
from oned.config import load_config
from oned.net import pki

SECONDS = 180

RESOLVER = """
import json, pathlib, socket, time

def getaddrinfo(host, *arguments, real=socket.getaddrinfo, **options):
    if not str(host).endswith(".test"):
        return real(host, *arguments, **options)
    while (dns := json.loads(pathlib.Path(__file__).with_name("dns").read_text())) == "hang":
        time.sleep(0.2)
    if dns == "fail":
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
    if host not in dns:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return real(dns[host], *arguments, **options)

socket.getaddrinfo = getaddrinfo
"""


class NamedZone:
    """Server N is sN, and at first sN.test at 127.0.1.(N + 1). Its variables are in oned.env."""

    def __init__(self, home: Path, *, tls: bool = False) -> None:
        self.home, self.scheme = home, "https" if tls else "http"
        self.port, self.peer_port, self.admin_port = free_ports(3)
        self.machines = [Machine(home / f"s{number}") for number in range(3)]
        self.addresses: dict[int, str] = {}
        (home / "sitecustomize.py").write_text(RESOLVER)
        authority = pki.create_authority(self.machines[0].etc / "ca")
        for number, machine in enumerate(self.machines):
            self.place(number, f"127.0.1.{number + 1}")
            machine.environment["PYTHONPATH"] = str(home)
            (machine.var / ".one").mkdir()
            (machine.var / ".one/one_auth").write_text("oneadmin:secret\n")
            (machine.var / ".one/one_key").write_text("0123456789abcdef" * 4)
            name, hosts = f"s{number}", [f"s{number}.test", self.addresses[number]]
            pki.issue_server(authority, name, hosts=hosts, directory=machine.etc / "peers")
            pki.issue_api(authority, hosts=hosts, directory=machine.etc / "api")
            url = self.url(hosts[0])
            (machine.etc / "oned.env").write_text(
                f"ONED_SERVER_ENDPOINT={url}\nONED_ZONE_ENDPOINT={url}\nONED_BOOTSTRAP=s0\n"
            )
        self.set_dns(self.records())

    def found(self) -> None:
        self.start(0, 1, 2)
        self.leader()
        for number in (1, 2):
            host = f"s{number}.test"
            places = f'ENDPOINT="{self.url(host)}", ENDPOINT_PEER="{host}:{self.peer_port}"'
            self.client(0).call("one.zone.addserver", 0, f"SERVER=[NAME=s{number}, {places}]")
            self.wait(lambda number=number: self._votes(number), "a voter")
        self.wait(lambda: all(map(self._knows_all_names, self.machines)), "resolving all names")

    def _knows_all_names(self, machine: Machine) -> bool:
        file = machine.var / "server-addresses.json"
        return file.exists() and json.loads(file.read_text()).keys() >= self.records().keys()

    def _votes(self, number: int) -> bool:
        status = self.status(number)
        voters = sum(member["voter"] for member in status.get("members", ()))
        return voters > number and status["configuration_committed"]

    def place(self, number: int, address: str) -> None:
        """Give a server's machine another address, from its next start."""
        self.addresses[number] = address
        etc, listen = self.machines[number].etc, f'LISTEN_ADDRESS = "{address}"'
        files = f'CERTIFICATE="{etc}/api/tls.crt", KEY="{etc}/api/tls.key", CA="{etc}/api/ca.crt"'
        (etc / "oned.conf").write_text(
            f'PORT = {self.port}\n{listen}\nFEDERATION = [ SERVER_ID = "AUTO" ]\n'
            f"PEER = [ PORT = {self.peer_port}, {listen} ]\n"
            f"ADMIN = [ PORT = {self.admin_port}, {listen} ]\n"
            "RAFT = [ ELECTION_TIMEOUT_MS = 2000, AUTO_TRANSFER = NO ]\n"
            + (f"API_TLS = [ {files} ]\n" if self.scheme == "https" else "")
        )

    def records(self) -> dict[str, str]:
        return {f"s{number}.test": address for number, address in self.addresses.items()}

    def set_dns(self, dns: dict[str, str] | str) -> None:
        """Answer with these records, or "fail", or "hang"."""
        (self.home / "new").write_text(json.dumps(dns))
        (self.home / "new").replace(self.home / "dns")

    def url(self, host: str) -> str:
        return f"{self.scheme}://{host}:{self.port}/RPC2"

    def client(self, number: int) -> Client:
        context = client_context(self.machines[0].etc / "ca/ca.crt")
        return Client(self.url(self.addresses[number]), "oneadmin:secret", context=context)

    def onezone(self, number: int, *words: str) -> tuple[int, str]:
        endpoint = self.url(self.addresses[number])
        return self.machines[number].run("onezone", *words, "--endpoint", endpoint)

    def status(self, number: int) -> dict:
        return local_status(load_config(self.machines[number].etc / "oned.conf").admin)

    def problems(self, number: int) -> set[str]:
        return {problem["name"] for problem in self.status(number)["problems"]}

    def log(self, number: int) -> str:
        return "".join(path.read_text() for path in self.machines[number].home.rglob("*log"))

    def start(self, *numbers: int) -> None:
        for number in numbers:
            self.machines[number].serve("serve")
        self.wait(lambda: all(map(self.status, numbers)), "started")

    def kill(self, *numbers: int) -> None:
        for number in numbers:
            for process in self.machines[number].running:
                process.send_signal(signal.SIGKILL)
            self.machines[number].stop()

    def leader(self) -> int:
        def leaders() -> list[int]:
            serving = [status for status in map(self.status, range(3)) if status.get("serving")]
            return [status["server_id"] for status in serving if status["state"] == "leader"]

        self.wait(leaders, "a leader")
        return leaders()[0]

    def write_through(self, *numbers: int) -> None:
        """Once these servers follow the leader, write through each. No call may fail."""
        leader = self.leader()

        def follows(number: int) -> bool:
            status = self.status(number)
            return status["leader_id"] == leader and status["serving"]

        self.wait(lambda: all(map(follows, numbers)), "followers")
        for number in numbers:
            self.client(number).call("one.document.allocate", 'NAME="a"', 7)

    def wait(self, condition, what: str) -> None:
        wait_until(condition, what, SECONDS)
