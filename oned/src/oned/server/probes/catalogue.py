"""Creates a server's probes: the periodic checks of its machine, files and settings."""

from typing import Any

from oned.api.server import ApiServer
from oned.base.advice import KUBERNETES
from oned.config import Config, Environment
from oned.config.installation import installation_of
from oned.fitness.impairments import API_PORT
from oned.fitness.probe import Probe
from oned.leader_hooks.runner import HookRunner
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.node import Node
from oned.resources.hooks import scripts
from oned.resources.hooks.invocation import is_in_pod
from oned.server.probes import machine
from oned.server.probes.address import Address
from oned.server.probes.api_call import ApiCaller
from oned.server.probes.api_port import ApiPort
from oned.server.probes.backups import Backups
from oned.server.probes.credentials import Protector
from oned.server.probes.damage import Damage
from oned.server.probes.descriptors import Descriptors
from oned.server.probes.keys import Keys
from oned.server.probes.mysql import MySQLCopy
from oned.server.probes.network import Network, roles_of
from oned.server.probes.next_start import NextStart
from oned.server.probes.restore import Restore
from oned.server.probes.safekeeping import Safekeeping
from oned.server.probes.scheme import Scheme
from oned.server.probes.scripts import Scripts
from oned.server.probes.settings import Settings
from oned.server.probes.vm_records import VmRecords
from oned.transactions.services import Followed


def build(
    node: Node,
    api: ApiServer,
    hooks: HookRunner,
    config: Config,
    environment: Environment,
) -> list[Probe[Any]]:
    """Return the probes, unstarted."""

    def leads() -> bool:
        """Return True if this server is the leader."""
        return node.core.is_leading

    def is_readable() -> bool:
        """Return True if this server's database works."""
        return node.database == "ok"

    def current() -> Reader | None:
        """Return the tables, even without a zone, or None unless they are current."""
        return node.reader if node.has_current_tables() else None

    def has_peers() -> bool:
        return not config.federation.solo and len(node.core.configuration.members) > 1

    def tables() -> Reader | None:
        """Return the zone's tables, or None while this server has none that it can read."""
        return node.reader if node.core.initialised and node.has_current_tables() else None

    services = api.changes.services
    platform = installation_of(config, environment).platform
    stored = Followed(services.database, attributes.ROWS.name, scripts.ROWS.keys)
    # The operator validates a pod's settings, which may be those of the next release already.
    has_own_file = platform != KUBERNETES and config.path.exists()
    name = environment.server_name
    caller = ApiCaller(config, tables, lambda: api.changes.services.zone_id)
    network = Network(name, hooks, lambda: roles_of(node, name), caller)
    network.is_port_blocked = lambda: node.fitness.has(API_PORT.name)
    disk = machine.Disk(
        node.store.path,
        is_readable,
        is_full=lambda: node.database == "full",
        has_peers=has_peers,
        last_index=lambda: node.core.log.last_index,
    )
    api.changes.loses_writes = disk.loses_writes
    return [
        machine.Cpu(has_peers),
        Descriptors(),
        disk,
        Damage(node.store.path),
        Address(hooks, leads),
        ApiPort(environment.server_name, node.configuration),
        *([network] if config.raft.floating_ip_check else []),
        Keys(
            api.changes.services,
            api.certificates.own if api.certificates else None,
            environment,
            leads,
            is_readable,
        ),
        Scripts(
            lambda: api.changes.outbox.hooks.value if is_readable() else {},
            environment.var / "remotes" / "hooks",
            leads,
            lambda: stored.value if is_readable() and not is_in_pod(config) else (),
        ),
        Settings(config),
        Scheme(environment.server_name, config, api.changes, api.transport),
        Backups(environment.server_name, environment.var, current),
        VmRecords(api.changes.services.observed),
        Restore(current, lambda: node.table_version(attributes.ROWS.name), node.fitness.assess_now),
        Protector(api.changes, lambda: tables() if node.leads() else None),
        Safekeeping(config, environment, tables),
        MySQLCopy(node.store.mirror),
        *([NextStart(config, platform)] if has_own_file else []),
    ]
