"""A real guest reads its token from the context CD, and reports to OneGate after a failover."""

from base64 import b64encode

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from lab.processes import free_ports

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

# The lab has no floating IP, so the guest tries each server's port.
SCRIPT = r"""#!/bin/sh
mkdir /cd && mount -t iso9660 -o ro "$(findfs LABEL=CONTEXT)" /cd && . /cd/context.sh
ask() {
    { printf '%s\r\n' "$1 /vm HTTP/1.0" "X-ONEGATE-TOKEN: $(cat /cd/token.txt)" \
        "X-ONEGATE-VMID: $VMID" "Content-Length: ${#2}" ""
      printf %s "$2"; sleep 2; } | nc "${ONEGATE_ENDPOINT#http://}" "$port"
}
while sleep 1; do
    for port in $PORTS; do
        ask GET | grep -q PROCEED && ask PUT "READY=$REPORT_READY\nVIA_$port=1"
    done
done &
"""


def test_a_guest_reports_ready_after_a_failover(cloud: Cloud, zone: Servers) -> None:
    address, ports = cloud.lab.address(1), free_ports(3)
    common = f'ONEGATE_ENDPOINT = "http://{address}"\nONEGATE_LISTEN_ADDRESS = {address}\n'
    unused = iter(ports)
    zone.configure(lambda _: f"{common}ONEGATE_PORT = {next(unused)}")
    cloud.client = zone.client()
    context = f"""CONTEXT = [TOKEN = YES, REPORT_READY = YES, PORTS = "{" ".join(map(str, ports))}",
        START_SCRIPT_BASE64 = "{b64encode(SCRIPT.encode()).decode()}","""
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    guest = Guest.boot(cloud, zone, template.replace("CONTEXT = [", context))
    guest.page()

    leader, _ = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    zone.inject(Fault.KILL, leader)
    settle(lambda: guest.call("update", "PROCEED = YES", 1) != guest.vm)

    def reported(name: str) -> str | None:
        return cloud.info("vm", guest.vm).findtext(f"USER_TEMPLATE/{name}")

    # Through the new leader and through its follower.
    settle(lambda: [reported(f"VIA_{port}") for port in ports].count("1") != 2)
    assert reported("READY") == "YES"
