"""A management controller for a lab host: OpenIPMI's simulator, in the switch's namespace."""

import shlex
import sys

from lab.hostlab import processes
from lab.hostlab.lab import SOURCE, Host, Lab
from lab.hostlab.processes import run

USER, PASSWORD = "admin", "lab$ecret"
_NUMBER, _FIRST_PORT = 9, 6230
_MAC = "02:10:bc:00:00:01"
"""The bridge's fixed address. Its default is a port's, which a host's power-off may remove."""
_COMMANDS = """mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
mc_enable 0x20
"""


def start(lab: Lab, host: Host) -> str:
    """Start a host's controller unless it runs. Return the attributes for the host's template."""
    address = lab.address(_NUMBER)
    port = _FIRST_PORT + [each.name for each in lab.hosts].index(host.name)
    folder = lab.folder / f"{host.name}-bmc"
    pid_file, chassis = folder.with_suffix(".pid"), folder / "chassis"
    if not processes.pid_of(pid_file):
        folder.mkdir(exist_ok=True)
        command = shlex.join(map(str, (SOURCE / "host/chassis", sys.executable, lab.folder)))
        chassis.write_text(f'#!/bin/sh\nexec {command} {host.name} "$@"\n')
        chassis.chmod(0o755)
        (folder / "commands").write_text(_COMMANDS)
        (folder / "lan.conf").write_text(
            f'name "{host.name}"\nset_working_mc 0x20\n'
            f"startlan 1\naddr {address} {port}\npriv_limit admin\nallowed_auths_admin md5\n"
            f'guid {port:032x}\nendlan\nchassis_control "{chassis}"\n'
            f'user 2 true "{USER}" "{PASSWORD}" admin 10 md5\n'
        )
        inside = ("nsenter", "--net", "-t", processes.pid_of(lab.switch.pid_file))
        run(*inside, "ip", "link", "set", "lan", "address", _MAC)
        run(*inside, "ip", "address", "replace", f"{address}/24", "dev", "lan")
        files = ("-c", folder / "lan.conf", "-f", folder / "commands", "-s", folder)
        processes.start(pid_file, *inside, "ipmi_sim", "-n", *files)
    return (
        f"FENCE_AGENT = fence_ipmilan\nFENCE_IP = {address}\n"
        f'FENCE_USERNAME = {USER}\nFENCE_PASSWORD = "{PASSWORD}"\n'
        f"FENCE_OPTIONS = [ IPPORT = {port}, LANPLUS = 1, CIPHER = 3 ]\n"
    )
