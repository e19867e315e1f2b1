"""``oned bootstrap``, ``join`` and ``invite`` on machines with systemd and the package.

Those that take ``machines`` share them, and each continues where the one before has ended.
"""

import shutil

import pytest

from lab.zonelab import trouble
from tests.hosts.installed import Computer, InstalledLab, at_once
from tests.hosts.lab import wait_until
from tests.hosts.pages import JOIN, KEY, problems, states

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

FLOATING = "192.168.150.100"
FILES = "find /etc/one /var/lib/one -type f ! -empty ! -name '*-shm' | sort | xargs sha256sum"
SETTINGS = "find /etc/one /var/lib/one/.one -type f | sort | xargs sha256sum"
WHOLE = ["follower", "follower", "leader"]
PYTHON = "/usr/lib/one/python/bin/python3"
LISTEN = f"""
systemd-run --quiet --unit squatter -p Type=notify -p NotifyAccess=all {PYTHON} -c '
import os, socket, time
server = socket.create_server(("", 2635))
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
time.sleep(600)'
"""
VERSION = "$(echo /usr/lib/one/python/lib/python3*/site-packages/oned)"


@pytest.fixture(scope="module")
def machines(installed_lab: InstalledLab) -> list[Computer]:
    computers = installed_lab.boot_computers("server-0", "server-1", "server-2", "server-3")
    at_once(computers, "dpkg -i /mnt/1.deb")
    return computers


def refusal(machine: Computer, command: str) -> str:
    """Run a command that must fail and change no file, and return what it printed."""
    before = machine.shell(FILES)
    said = machine.shell(f"if {command} 2>&1; then exit 1; fi")
    assert machine.shell(FILES) == before
    assert "unexpectedly" not in said
    return said


def switch_off(lab: InstalledLab) -> None:
    """End the machines of the tests before."""
    for computer in lab.computers.values():
        computer.end()


def with_clock(lab: InstalledLab, machine: Computer, seconds: int) -> str:
    """Return the variables that put one process's clock ahead."""
    name = next(name for name, each in lab.computers.items() if each is machine)
    folder = lab.folder(name) / "clock"
    folder.mkdir(exist_ok=True)
    library = trouble.build(folder)
    assert library is not None
    trouble.Machine(folder, library).suffer(trouble.Trouble(ahead_seconds=seconds))
    shutil.copytree(folder, f"/proc/{machine.pid}/root/opt/clock", dirs_exist_ok=True)
    return "LD_PRELOAD=/opt/clock/trouble.so CHAOS_TROUBLE=/opt/clock/trouble"


def test_bootstrap_names_what_is_wrong_and_changes_nothing(installed_lab, machines):
    first = machines[0]
    command = f"oned bootstrap {FLOATING}"
    assert "is taken by another machine" in refusal(first, "oned bootstrap 192.168.150.2")
    assert "this machine's own address" in refusal(first, "oned bootstrap 192.168.150.1")
    assert "no interface eth9" in refusal(first, f"{command} --interface eth9")
    assert "no interface of this machine is in" in refusal(first, "oned bootstrap 10.9.9.9")
    assert "not an address of this" in refusal(first, f"{command} --address 192.168.150.2")
    assert "as root" in refusal(first, f"su oneadmin -c '{command}'")
    clock = with_clock(installed_lab, first, -86400 * 400)
    assert "clock: this machine's clock says" in refusal(first, f"{clock} {command}")
    first.shell(LISTEN)
    assert "port 2635 is in use" in refusal(first, command)
    first.shell("systemctl stop squatter; mount -t tmpfs -o size=20M tmpfs /var/lib/one")
    assert "is too full" in refusal(first, command)
    first.shell("umount /var/lib/one")


def test_bootstrap_makes_a_zone_once(machines):
    first = machines[0]
    command = f"oned bootstrap {FLOATING} --dns-name Cloud.Example.org"
    said = first.shell(f"echo alice:a-secret > /root/auth; ONE_AUTH=/root/auth {command}")
    print(said)
    assert f"https://{FLOATING}:2633/console/" in said
    assert first.shell("cat /root/auth") == "alice:a-secret\n"
    (key,) = KEY.findall(said)
    first.shell(f"! grep -rqs {key} /etc/one /var/lib/one /var/log/one")
    first.shell(f"echo {key} > /root/recovery.key")
    assert f"https://{FLOATING}:2633/RPC2" in first.shell("onezone show 0")
    before = first.shell(f"{SETTINGS}; systemctl show -P InvocationID opennebula")
    again = first.shell(command)
    assert (KEY.findall(again), JOIN.findall(again)) == ([], JOIN.findall(said))
    assert first.shell(f"{SETTINGS}; systemctl show -P InvocationID opennebula") == before
    other = first.shell("oned bootstrap 192.168.150.101 2>&1 || true")
    assert "created without the floating IP 192.168.150.101" in other


def test_join_names_what_is_wrong_and_changes_nothing(installed_lab, machines):
    first, second, _, spare = machines
    expiring = JOIN.findall(first.shell("oned invite --valid-for 1s"))[0]
    revoked = JOIN.findall(first.shell("oned invite"))[0]
    wait_until(lambda: "token expired at" in refusal(second, expiring), "the token expires")
    first.shell("oned invite --revoke")
    assert "token was revoked" in refusal(second, revoked)
    command = JOIN.findall(first.shell("oned invite"))[0]
    assert "no interface eth9" in refusal(second, f"{command} --interface eth9")
    assert "the name server-0 is taken" in refusal(second, f"{command} --name server-0")
    for seconds, cause in ((60, "0:01:00 ahead of the zone's"), (-600, "0:10:00 behind")):
        late = command.replace("| ", f"| {with_clock(installed_lab, second, seconds)} ")
        assert cause in refusal(second, late)
    second.shell(LISTEN)
    assert "port 2635 is in use" in refusal(second, command)
    second.shell(f"systemctl stop squatter; ip address add {FLOATING}/32 dev lo")
    assert "own address on lo" in refusal(second, command)
    second.shell(f"ip address del {FLOATING}/32 dev lo")

    spare.shell(
        f"cd {VERSION}; mv __pycache__/__init__.* /root; cp __init__.py /root;"
        " echo '__version__ = \"9.9\"' >> __init__.py"
    )
    assert "this machine has release 9.9" in refusal(spare, command)
    spare.shell(f"cp /root/__init__.py {VERSION}")
    spare.shell("systemctl start opennebula; systemctl stop opennebula")
    assert "has a zone of its own" in refusal(spare, command)
    assert "already has a database" in refusal(spare, "oned bootstrap 192.168.150.101")


def test_machines_join_at_once_until_the_token_is_used_up(installed_lab, machines):
    first, second, third, spare = machines
    third.shell(
        "ip link set eth0 down; ip link set eth0 name eno1; ip link set eno1 up;"
        " ip route add default via 192.168.150.254"
    )
    (command,) = JOIN.findall(first.shell(f"oned bootstrap {FLOATING}"))
    assert all("votes" in said for said in at_once([second, third], command))
    assert states(first) == WHOLE
    assert "leader eno1 192.168.150.100/24" in third.shell("cat /etc/one/oned.conf")
    assert "used up" in refusal(spare, f"{command} --force")
    assert "already the server server-1" in second.shell(command)
    assert "oned join" not in first.shell(f"oned bootstrap {FLOATING}")
    wait_until(lambda: problems(first) == {"backups_local"}, "only one task")
    assert all(each.shell("ls /var/lib/one/backups") for each in (first, second, third))


def test_each_server_has_https_under_all_its_names(installed_lab, machines):
    for number, machine in enumerate(machines[:3]):
        own = (f"server-{number}", f"192.168.150.{number + 1}", "localhost")
        script = f"""
import socket, ssl
context = ssl.create_default_context(cafile="/etc/one/tls/ca.crt")
for name in {[*own, FLOATING, "cloud.example.org"]}:
    with socket.create_connection(("localhost", 2633)) as raw:
        context.wrap_socket(raw, server_hostname=name).close()
"""
        machine.run(PYTHON, "-c", script)


def test_the_recovery_key_lets_a_replacement_of_the_first_machine_join(installed_lab, machines):
    first, second, third, spare = machines
    key = first.shell("cat /root/recovery.key")
    assert "has the zone's CA: 192.168.150.1" in second.shell("oned invite 2>&1 || true")
    first.cut_power()
    assert "--recovery-key" in second.shell("oned invite 2>&1 || true")
    second.shell(f"{PYTHON} -c 'import pyrage; print(pyrage.x25519.Identity.generate())' > /root/a")
    assert "not the recovery key" in second.shell("oned invite --recovery-key /root/a 2>&1 || :")
    second.shell(f"cat > /root/key <<'END'\n{key}END")
    (command,) = JOIN.findall(second.shell("oned invite --recovery-key /root/key"))

    spare.shell("ip address flush eth0; ip address add 192.168.150.1/24 dev eth0")
    assert "the address 192.168.150.1 is taken" in refusal(spare, f"{command} --force")
    assert "votes" in spare.shell(f"{command} --force --name server-0")
    wait_until(lambda: states(third) == WHOLE, "all take part")
    third.shell("oned pki renew")


def test_a_restored_copy_joins_only_by_giving_its_database_up(installed_lab):
    switch_off(installed_lab)
    first, copy = computers = installed_lab.boot_computers("live-0", "copy-0")
    at_once(computers, "dpkg -i /mnt/1.deb")
    first.shell(
        "oned bootstrap 192.168.150.102 --recovery-key /root/recovery.key;"
        " onehost create 192.168.150.103 -i kvm -v kvm; onedb backup /root/zone.bck"
    )
    for name in ("/root/zone.bck", "/root/recovery.key"):
        shutil.copy(f"/proc/{first.pid}/root{name}", f"/proc/{copy.pid}/root/root")
    copy.shell("cd; onedb restore zone.bck --recovery-key recovery.key; systemctl start opennebula")
    wait_until(lambda: "is inactive" in copy.shell("onezone show 0"), "it finds its original")
    assert "is inactive" in copy.shell("timeout 60 onezone reclaim 2>&1")
    (command,) = JOIN.findall(first.shell("oned invite"))
    assert "a restored copy of this zone" in copy.shell(f"{command} 2>&1 || true")
    assert "votes" in copy.shell(f"{command} --force")
    assert states(first) == ["follower", "leader"]
    assert "Warning" not in first.shell("oned invite --revoke 2>&1")
    copy.shell("oned invite --recovery-key /root/recovery.key")
    wait_until(
        lambda: "copy-0 has the zone's CA too" in first.shell("oned invite --revoke 2>&1"),
        "a second CA is noticed",
    )


def test_one_command_goes_back_in_time_and_one_recovers_a_lost_quorum(installed_lab):
    switch_off(installed_lab)
    first, second, third = computers = installed_lab.boot_computers("back-0", "back-1", "back-2")
    at_once(computers, "dpkg -i /mnt/1.deb")
    key = "--recovery-key /root/recovery.key"
    (command,) = JOIN.findall(first.shell(f"oned bootstrap 192.168.150.104 {key}"))
    at_once([second, third], command)
    first.shell("onegroup create kept; onedb backup /root/zone.bck; onegroup create mistake")

    output = first.shell(f"onedb restore /root/zone.bck {key} --force --keep-servers")
    assert "The server leads. Next, run 'onezone reclaim'" in output
    assert "Nothing differs" in first.shell("onegroup create later; onezone reclaim")
    wait_until(lambda: states(first) == WHOLE, "the others follow", 120)
    wait_until(lambda: installed_lab.holders("192.168.150.104") == {"back-0"}, "one has the IP")
    groups = third.shell("onegroup list")
    assert [name in groups for name in ("kept", "mistake", "later")] == [True, False, True]

    shutil.copy(f"/proc/{first.pid}/root/root/recovery.key", f"/proc/{third.pid}/root/root")
    first.cut_power()
    second.cut_power()
    output = third.shell("onedb restore --recovery-key /root/recovery.key --confirm")
    assert ("now has the zone's CA" in output, "The server leads" in output) == (True, True)
    assert "later" in third.shell("onegroup create last; onegroup list")
    assert JOIN.findall(third.shell("oned invite"))
