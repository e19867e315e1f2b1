"""A tenant's guests, and what they can reach."""

from base64 import b64encode
from dataclasses import dataclass

from lab.cloudlab.cloud import MIGRATABLE, Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests

RUNNER = r"""#!/bin/sh
cat >/www/cgi-bin/run <<'END'
#!/bin/sh
echo "$QUERY_STRING" | base64 -d | sh >/dev/null 2>&1
printf 'Content-Type: application/json\r\n\r\n{"status": %s}' $?
END
chmod +x /www/cgi-bin/run
httpd -h /www -p 81
"""
VXLAN = "VN_MAD = vxlan AUTOMATIC_VLAN_ID = YES"
RULES = """RULE = [RULE_TYPE = OUTBOUND, PROTOCOL = ALL]
    RULE = [RULE_TYPE = INBOUND, PROTOCOL = ICMP]
    RULE = [RULE_TYPE = INBOUND, PROTOCOL = TCP, RANGE = 80, NETWORK_ID = {}]"""


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def succeeds(guest: Guest, command: str) -> bool:
    """Run a shell command in a guest."""
    answer: dict[str, int] = {}

    def problem() -> object:
        path = f"/cgi-bin/run?{encoded(command)}"
        answer.update(guests.page(guest.cloud.address(guest.vm), path))
        return not answer and f"VM {guest.vm} does not answer"

    settle(problem)
    return answer["status"] == 0


def address(guest: Guest, nic: int = 1) -> str:
    return guest.cloud.info("vm", guest.vm).findtext(f"TEMPLATE/NIC[NIC_ID='{nic}']/IP", "")


def reaches(source: Guest, target: Guest, nic: int = 1) -> bool:
    return succeeds(source, f"ping -c 1 -W 2 {address(target, nic)}")


@dataclass
class Tenant:
    """A user with a network, and a guest on each host. All tenants use the same subnet."""

    network: int
    first: Guest
    second: Guest

    @classmethod
    def create(
        cls, cloud: Cloud, zone: Servers, name: str, first_ip: str, driver: str = VXLAN
    ) -> Tenant:
        user = cloud.call("user.allocate", name, "a-secret", "core")
        text = f"{driver}\nPHYDEV = eth0\n"
        network = cloud.ensure("vn", name, f"{text}AR = [TYPE=IP4, IP={first_ip}, SIZE=9]", -1)
        group = cloud.call("secgroup.allocate", f"NAME = {name}\n{RULES.format(network)}")
        cloud.call("vn.update", network, f"SECURITY_GROUPS = {group}", 1)
        cloud.call("vn.chown", network, user, -1)
        template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
        script = f'CONTEXT = [START_SCRIPT_BASE64 = "{encoded(RUNNER)}", '
        template = template.replace("CONTEXT = [", script)
        template += "" if cloud.lab.settings.full else MIGRATABLE
        template += f"NIC = [NETWORK_ID = {network}]\n"
        vms = [cloud.deploy(template, host) for host in cloud.lab.hosts]
        for vm in vms:
            cloud.call("vm.chown", vm, user, -1)
        return cls(network, *(Guest(cloud, zone, vm) for vm in vms))


def check_filters(source: Guest, target: Guest, nic: int = 1) -> None:
    ip = address(target, nic)
    spoofed = f"{ip.rpartition('.')[0]}.99"
    fetch = f"timeout 2 wget -O - http://{ip}:{{}}/cgi-bin/run"
    settle(lambda: not succeeds(source, fetch.format(80)) and "an open port is closed")
    settle(lambda: not succeeds(target, fetch.format(81)) and "nothing listens on the closed port")
    assert not succeeds(source, fetch.format(81))
    assert succeeds(source, f"ip address replace {spoofed}/32 dev eth{nic}")
    assert not succeeds(source, f"ping -c 1 -W 2 -I {spoofed} {ip}")
    assert not succeeds(target, f"ping -c 1 -W 2 {spoofed}")
