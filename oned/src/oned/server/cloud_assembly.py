"""Wires the controller, which runs the leader's work on hosts and VMs, to its drivers."""

from oned import controller
from oned.api.server import ApiServer
from oned.config import Config, Environment
from oned.controller import Controller
from oned.controller.drivers.builtin import drivers
from oned.controller.drivers.hook_executor import HookExecutor
from oned.controller.drivers.interface import StoredKeys
from oned.controller.drivers.ssh.driver import SshDriver
from oned.controller.host_probe import HostProbe
from oned.controller.witnesses import Witnesses
from oned.leader_hooks.witness import ClusterWitness
from oned.model.tables.orders import SSH
from oned.node import Node
from oned.resources.hosts import ssh_keys
from oned.server import original_probe
from oned.server.reverts.check import LeaderWork, RevertCheck
from oned.telemetry import metrics as telemetry
from oned.transactions.services import Followed, TransactionServices


def build(
    node: Node,
    api: ApiServer,
    config: Config,
    environment: Environment,
    metrics: telemetry.Metrics,
) -> Controller:
    """Create the controller with its drivers, and return it unstarted.

    Also give the API its SSH driver, add the probe of hosts to the node, and register the
    controller's metrics.
    """
    own_files = (
        environment.var,
        environment.auth_file,
        environment.key_file,
        environment.log_file,
        config.path,
        config.peer.directory,
    )
    stored = _stored_keys(api.changes.services)
    api.changes.services.streams = ssh = SshDriver(
        environment.ssh_directory, timeouts=config.timeouts, stored=stored
    )
    commands = HookExecutor(environment.var / "remotes" / "hooks", ssh, environment.var)
    builtin = drivers(environment.ssh_directory, own_files, config.timeouts, stored)
    of_hosts = builtin[SSH]
    assert isinstance(of_hosts, SshDriver)
    host_probe = HostProbe(
        api.changes.services, of_hosts, environment.server_name, node.fitness.exchange.peers
    )
    node.fitness.add(host_probe)
    cloud = Controller(
        api.changes,
        {**builtin, SSH: host_probe},
        commands.execute,
        ssh.run_script,
        original_probe.ask,
        endpoint=environment.server_endpoint,
        checks_hosts=True,
        host_probe=host_probe,
        scan=ssh.scan,
        witnesses=Witnesses(node, api.changes, ssh.run_script),
    )
    controller.Metrics(
        metrics.registry,
        cloud.ages,
        cloud.fencing,
        api.changes.outbox.backlog.values,
        lambda: api.changes.services.zone_disabled,
        gateways=cloud.gateway_states,
    )
    return cloud


def _stored_keys(services: TransactionServices) -> StoredKeys:
    """Return a function that gives the zone's host keys, and reads them only after a change."""
    keys = Followed(services.database, ssh_keys.HOST_KEYS.name, ssh_keys.read_all)
    return lambda: keys.value


def build_revert_check(
    node: Node, api: ApiServer, cluster: ClusterWitness, *work: LeaderWork
) -> RevertCheck:
    """Create the check that detects whether the zone's data has gone back in time.

    The check also starts and stops the leader's ``work``. Call ``build`` first.
    """
    ssh = api.changes.services.streams
    assert isinstance(ssh, SshDriver)
    witnesses = Witnesses(node, api.changes, ssh.run_script)
    return RevertCheck(node, api.changes, witnesses, cluster, work)
