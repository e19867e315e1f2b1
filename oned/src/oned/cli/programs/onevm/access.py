"""Commands that reach a guest through the API's tunnel."""

lazy import shlex
lazy import shutil

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand, argument
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
lazy from oned.cli.programs.onevm import connections
lazy from oned.cli.toolkit.session import Session

_VM = Resource("vm")
_VIEWER = "vncviewer"
_PORT = click.IntRange(1, 65535)
_nic_option = click.option(
    "--nic-id",
    type=click.IntRange(0),
    metavar="id",
    help="The NIC (default: that with SSH=YES, or the first)",
)
_local_option = click.option(
    "--local-port", type=_PORT, metavar="port", help="The port on 127.0.0.1 (default: a free one)"
)


@click.command("console", ResourceCommand)
@argument("vmid")
@connected
def console(session: Session, vmid: str) -> None:
    """Connect to the serial console of a VM. Ctrl+] leaves it."""
    connections.console(session.client, session.identify(_VM, vmid))


@click.command("vnc", ResourceCommand)
@argument("vmid")
@click.option("--vnc", "viewer", metavar="program", help=f"The viewer (default: {_VIEWER})")
@_local_option
@connected
def vnc(session: Session, vmid: str, viewer: str | None, local_port: int | None) -> None:
    """Show the screen of a VM.

    With --local-port, or if no viewer is installed, it prints an address for your own viewer.
    """
    default = _VIEWER if not local_port and shutil.which(_VIEWER) else ""
    path = f"{session.identify(_VM, vmid)}/vnc"
    command = _words("--vnc", viewer or default)
    connections.check(session.client, path)
    raise click.exceptions.Exit(connections.forward(session.client, path, local_port or 0, command))


@click.command("port-forward", ResourceCommand)
@argument("vmid")
@click.argument("port", type=_PORT, metavar="<port>")
@_nic_option
@_local_option
@click.option("--stdio", is_flag=True, help="Use standard input and output, as ssh's ProxyCommand")
@connected
def port_forward(
    session: Session,
    vmid: str,
    *,
    port: int,
    nic_id: int | None,
    local_port: int | None,
    stdio: bool,
) -> None:
    """Forward a local port to a TCP port of a guest."""
    if stdio and local_port:
        raise CommandError("Give only one of --stdio and --local-port.")
    vm = session.identify(_VM, vmid)
    if stdio:
        connections.pipe(session.client, _tcp(vm, port, nic_id))
    else:
        session.call("one.vm.info", vm)  # report a wrong ID or password at once
        connections.forward(session.client, _tcp(vm, port, nic_id), local_port or 0, [])


@click.command("ssh", ResourceCommand)
@argument("vmid")
@argument("login", required=False)
@_nic_option
@click.option("--cmd", metavar="command", help="Run this instead of a shell")
@click.option("--ssh-options", default="", metavar="options", help="Further options for ssh")
@click.option("--port", type=_PORT, default=22, metavar="port", help="The guest's SSH port")
@click.option("--direct", is_flag=True, help="Connect to the guest's address, without the tunnel")
@connected
def ssh(
    session: Session,
    vmid: str,
    login: str | None,
    *,
    nic_id: int | None,
    cmd: str | None,
    ssh_options: str,
    port: int,
    direct: bool,
) -> None:
    """Log in to a guest with ssh, as root by default."""
    options = _words("--ssh-options", ssh_options)
    if any(word.startswith("-p") for word in options):
        raise CommandError("Give the guest's port with --port, not in --ssh-options.")
    vm = session.identify(_VM, vmid)
    info = session.document("one.vm.info", vm)
    # Addresses and IDs recur, so the host key is remembered under the VM's UUID.
    options += [f"-oHostKeyAlias=one-{info.findtext('TEMPLATE/OS/UUID')}", "-l", login or "root"]
    options += ["--", _address(info, nic_id) if direct else f"one-{vm}", *filter(None, [cmd])]
    if direct:
        raise click.exceptions.Exit(connections.run("ssh", f"-p{port}", *options))
    raise click.exceptions.Exit(connections.ssh(session.client, _tcp(vm, port, nic_id), options))


def _address(vm: _Element, nic_id: int | None) -> str:
    """Return the IPv4 address of the VM's NIC ``nic_id``.

    For None, choose among the NICs that have an IPv4 address: the one with SSH=YES, or else the
    first.

    Raises:
        CommandError: no such NIC has an IPv4 address.
    """
    nics = vm.findall("TEMPLATE/NIC[IP]" + ("" if nic_id is None else f"[NIC_ID='{nic_id}']"))
    if not nics:
        raise CommandError("The VM has no such NIC with an IPv4 address.")
    chosen = next((nic for nic in nics if nic.findtext("SSH", "").upper() == "YES"), nics[0])
    return chosen.findtext("IP", "")


def _tcp(vm: int, port: int, nic_id: int | None) -> str:
    """Return the tunnel's URL path for a TCP port of a guest."""
    return f"{vm}/tcp/{port}" + ("" if nic_id is None else f"?nic={nic_id}")


def _words(option: str, text: str) -> list[str]:
    """Split an option's value as a shell would, or raise a ``CommandError`` that names
    ``option``.
    """
    try:
        return shlex.split(text)
    except ValueError as error:
        raise CommandError(f"Invalid {option}: {error}.") from None


CLICK_COMMANDS = (console, vnc, port_forward, ssh)
