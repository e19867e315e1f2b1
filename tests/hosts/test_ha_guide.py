"""Type the commands of OpenNebula's "Front-end HA" guide, in its order, on three machines.

Each has systemd, the Debian package and its own MariaDB, and a host name that is not its server's.
The only other steps are those that a command prints. The tests continue with the same zone.
"""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.hosts.installed import InstalledLab, at_once
from tests.hosts.lab import CARD, wait_until
from tests.hosts.writers import FLOATING, Writer

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

HOSTS = ("fe0", "fe1", "fe2")
CONF = "/etc/one/oned.conf"
MYSQL = "-u oneadmin -p oneadmin -d opennebula"
OUTAGE_SECONDS = 60

INSTALL = f"""
dpkg -i /mnt/1.deb
systemctl enable --now mariadb
mysql -e "CREATE USER 'oneadmin' IDENTIFIED BY 'oneadmin'; GRANT ALL ON opennebula.* TO 'oneadmin'"
sed -i '/^  BACKEND /s/sqlite/mysql/' {CONF}
"""
"""What the guide expects. As with OpenNebula, nobody creates the schema."""

ALLOW_SSH = """
key=/etc/ssh/ssh_host_ed25519_key
echo "192.168.150.* $(cat $key.pub)" > /etc/ssh/ssh_known_hosts
for user in root oneadmin; do
    folder=$(eval echo ~$user)/.ssh
    install -d -m 700 -o $user -g $user $folder
    install -m 600 -o $user -g $user $key $folder/id_ed25519
    install -m 600 -o $user -g $user $key.pub $folder/authorized_keys
done
"""
"""The machines are copies of one Debian, so its host key can serve as everybody's key."""

HOOKS = f"""
RAFT_LEADER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "leader {CARD} {FLOATING}/24"
]
RAFT_FOLLOWER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "follower {CARD} {FLOATING}/24"
]
"""


class Administrator:
    """Types commands as ``user``, and as root only to manage services and files in /etc."""

    def __init__(self, lab: InstalledLab, user: str) -> None:
        self.lab = lab
        self.user = user

    def run(self, host: str, command: str, user: str = "") -> str:
        """Run a command that must succeed, and return its output and warnings."""
        user = user or self.user
        print(f"{time.strftime('%X')} {user}@{host}: {command}")
        output = self.lab.computers[host].run("su", "-", user, "-c", f"exec 2>&1; {command}")
        print(output)
        return output

    def as_root(self, host: str, command: str) -> str:
        return self.run(host, command, "root")

    def set_server_id(self, host: str, server_id: int) -> None:
        self.as_root(host, f"sed -i 's/^  SERVER_ID .*/  SERVER_ID = {server_id},/' {CONF}")

    def configure(self, host: str, server_id: int) -> None:
        """Set SERVER_ID, and enable the hooks unless they are."""
        self.set_server_id(host, server_id)
        self.as_root(host, f"grep -q ^RAFT_LEADER_HOOK {CONF} || echo '{HOOKS}' >> {CONF}")

    def servers(self, host: str) -> dict[str, tuple[int, str]]:
        """Return each server's ID and state in ``onezone show``, by its name."""
        table = self.run(host, "onezone show 0").partition("SYNC STATUS")[2].partition("\n\n")[0]
        rows = re.findall(r"^ *(\d+) (\S+) +(\w+)", table, re.MULTILINE)
        return {name: (int(server_id), state) for server_id, name, state in rows}

    def wait_until_healthy(self, count: int = 3) -> str:
        """Wait for one leader with the floating IP, and its followers. Return the leader's host."""

        def is_healthy() -> bool:
            holders = {name_of(host) for host in self.lab.holders(FLOATING)}
            states = {name: state for name, (_, state) in self.servers(HOSTS[0]).items()}
            names = map(name_of, HOSTS[:count])
            expected = {name: "leader" if name in holders else "follower" for name in names}
            return len(holders) == 1 and states == expected

        wait_until(is_healthy, f"{count} servers, whose leader has the floating IP")
        (leader,) = self.lab.holders(FLOATING)
        return leader

    def register(self, leader: str, host: str) -> str:
        endpoint = f"http://{self.lab.address(host)}:2633/RPC2"
        return self.run(leader, f"onezone server-add 0 --name {name_of(host)} --rpc {endpoint}")

    def start_first_server(self) -> None:
        first = HOSTS[0]
        self.as_root(first, "systemctl start opennebula")
        assert " 0 OpenNebula " in self.run(first, "onezone list")
        assert "SERVER_ID = 0" in self.register(first, first)
        assert list(self.servers(first)) == ["server-0"]
        self.as_root(first, "systemctl stop opennebula")
        self.configure(first, 0)
        self.as_root(first, "systemctl start opennebula")
        self.wait_until_healthy(1)
        self.run(first, f"ip -o a sh {CARD}|grep {FLOATING}/24")
        self.run(first, "! grep 'is a copy' /var/log/one/oned.log")

    def send_backup(self, leader: str, host: str) -> str:
        """Back the leader up, and return the path of the copy on ``host``."""
        (path,) = re.findall(r"stored in (\S+)", self.run(leader, f"onedb backup {MYSQL}"))
        self.run(leader, f"scp {path} {self.lab.address(host)}:/tmp")
        return f"/tmp/{Path(path).name}"

    def restore(self, host: str, backup: str) -> None:
        self.as_root(host, "systemctl stop opennebula")
        self.run(host, f"onedb restore -f {MYSQL} {backup}")

    def add_server(self, host: str, server_id: int, *, overlooks_join: bool = False) -> None:
        count, address = HOSTS.index(host), self.lab.address(host)
        leader = self.wait_until_healthy(count)
        backup = self.send_backup(leader, host)
        self.run(leader, f"ssh {address} rm -rf /var/lib/one/.one")
        self.run(leader, f"scp -r /var/lib/one/.one/ {address}:/var/lib/one/")
        self.restore(host, backup)
        printed = self.register(leader, host)
        assert self.servers(leader)[name_of(host)] == (server_id, "error")
        if overlooks_join:
            self.configure(host, server_id)
            self.as_root(host, "! systemctl start opennebula")
            for command in ("tail /var/log/one/oned.log", "! oned check"):
                assert "run the 'oned join' command" in self.run(host, command)
        self.join(host, printed)
        self.configure(host, server_id)
        self.as_root(host, "systemctl start opennebula")
        self.wait_until_healthy(count + 1)
        self.as_root(host, f"onezone serversync {self.lab.address(leader)}")

    def join(self, host: str, printed: str) -> None:
        """Run what ``server-add`` has printed: the one step that the guide lacks."""
        if invite := re.search(r"^  (onezone server-invite .*)", printed, re.MULTILINE):
            printed = self.as_root(HOSTS[0], invite[1])
        (command,) = re.findall(r"^  (echo .*)", printed, re.MULTILINE)
        if self.user != "root":
            assert "run 'oned join' as root" in self.run(host, f"! {command}")
        assert "votes" in self.as_root(host, command)

    def wait_for_users(self, users: set[str]) -> None:
        """Wait until each server and each MariaDB has these users."""
        query = "mysql -N opennebula -e 'SELECT name FROM user_pool' || true"
        for host, computer in self.lab.computers.items():
            for command in ("oneuser list --csv -l NAME || true", query):
                wait_until(
                    lambda: users <= set(computer.shell(command).split()),  # noqa: B023
                    f"all users on {host}: {command}",
                )

    def check_replication(self, host: str, user: str) -> None:
        self.wait_until_healthy()
        self.run(host, f"oneuser create {user} a-secret")
        self.wait_for_users({user})


def name_of(host: str) -> str:
    return f"server-{HOSTS.index(host)}"


@pytest.fixture(scope="module", params=["oneadmin", "root"])
def admin(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, package: Path
) -> Iterator[Administrator]:
    """Bootstrap the zone. ``fe1`` has run alone before, and ``fe2`` never.

    Root keeps the package's SERVER_ID, and overlooks the printed step at first. oneadmin starts
    from OpenNebula's SERVER_ID, and has a recovery key, so that no follower can open a backup.
    """
    lab = InstalledLab(tmp_path_factory.mktemp("guide"), package)
    try:
        at_once(lab.boot_computers(*HOSTS), INSTALL + ALLOW_SSH)
        lab.boot("client").run("ip", "address", "add", "10.3.3.100/24", "dev", CARD)
        admin = Administrator(lab, request.param)
        if admin.user == "oneadmin":
            for host in HOSTS:
                admin.set_server_id(host, -1)
        admin.as_root("fe1", "systemctl start opennebula")
        admin.run("fe1", "oneuser create discarded a-secret")
        admin.start_first_server()
        if admin.user == "oneadmin":
            admin.as_root("fe0", "onedb seal --new-key /root/recovery.key")
        for server_id in (1, 2):
            admin.add_server(HOSTS[server_id], server_id, overlooks_join=admin.user == "root")
        yield admin
    finally:
        lab.end()


@pytest.fixture
def client(admin: Administrator) -> Iterator[Writer]:
    """A client that writes to the floating IP."""
    leader = admin.lab.computers[admin.wait_until_healthy()]
    writer = Writer(admin.lab, leader.shell("cat /var/lib/one/.one/one_auth"), timeout_seconds=5)
    wait_until(lambda: writer.done, "the first write")
    yield writer
    writer.stop()


def test_all_servers_have_the_first_ones_content(admin: Administrator) -> None:
    admin.check_replication("fe2", "alice")
    for command in ("oneuser list", "mysql opennebula -e 'SELECT name FROM user_pool'"):
        assert "discarded" not in admin.as_root("fe1", command)
    for host in HOSTS:
        assert not admin.as_root(host, "find /var/lib/one/.one ! -user oneadmin")
        admin.as_root(host, "systemctl start opennebula-renew opennebula-backup")
        admin.run(host, "oned check")
    wait_until(lambda: "passed" in admin.run("fe0", "onezone check && echo passed; true"), "check")


def test_a_server_is_removed_and_added_again(admin: Administrator) -> None:
    admin.run(admin.wait_until_healthy(), "onezone server-del 0 2")
    admin.add_server("fe2", 3)
    admin.check_replication("fe2", "bob")


def test_a_follower_is_recovered_from_a_backup(admin: Administrator) -> None:
    leader = admin.wait_until_healthy()
    follower = "fe2" if leader == "fe1" else "fe1"
    admin.as_root(follower, "systemctl stop opennebula")
    admin.run(leader, "oneuser create missed a-secret")
    server_id, state = admin.servers(leader)[name_of(follower)]
    assert state == "error"
    admin.restore(follower, admin.send_backup(leader, follower))
    admin.as_root(follower, "systemctl start opennebula")
    admin.run(leader, f"onezone server-reset 0 {server_id}")
    admin.wait_for_users({"missed"})
    admin.check_replication(follower, "carol")


def test_a_disabled_zone_only_reads(admin: Administrator) -> None:
    admin.run("fe0", "onezone disable 0")
    assert "DISABLED" in admin.run("fe1", "onezone show 0")
    assert "disabled" in admin.run("fe1", "! oneuser create dave a-secret")
    admin.run("fe0", "onezone enable 0")
    admin.check_replication("fe1", "dave")


def test_serversync_copies_settings_and_database(admin: Administrator) -> None:
    leader = admin.wait_until_healthy()
    admin.as_root(leader, f"echo '# changed on the leader' >> {CONF}")
    for follower in sorted(set(HOSTS) - {leader}):
        server_id = admin.run(follower, f"grep '^  SERVER_ID' {CONF}")
        output = admin.as_root(follower, f"onezone serversync {admin.lab.address(leader)} --db")
        assert "The leader sends this server its database" in output
        assert admin.run(follower, f"grep '^  SERVER_ID' {CONF}") == server_id
        admin.run(follower, f"grep 'changed on the leader' {CONF}")
        admin.check_replication(follower, f"after-{follower}")


def test_no_call_fails_while_mariadb_is_stopped_everywhere(
    admin: Administrator, client: Writer
) -> None:
    computers = list(admin.lab.computers.values())
    at_once(computers, "systemctl stop mariadb")
    time.sleep(OUTAGE_SECONDS)
    report = admin.run("fe0", "onezone check || true")
    at_once(computers, "systemctl start mariadb")
    admin.wait_for_users({user for _, user in client.done})
    client.stop()
    print(f"longest pause between {len(client.done)} writes: {client.longest_pause():.1f} s")
    assert client.failures == []
    assert "MySQL" in report
    admin.wait_for_users({user for _, user in client.done})


def test_the_client_continues_when_the_leader_is_killed(
    admin: Administrator, client: Writer
) -> None:
    leader = admin.wait_until_healthy()
    admin.lab.computers[leader].cut_power()
    wait_until(lambda: admin.lab.holders(FLOATING) - {leader}, "another server has the floating IP")
    moved = time.monotonic()
    wait_until(lambda: client.writes_since(moved), "writes continue")
    admin.lab.boot_computers(leader)
    admin.as_root(leader, "systemctl start opennebula")
    client.stop()
    admin.wait_for_users({user for _, user in client.done})
    admin.wait_until_healthy()
