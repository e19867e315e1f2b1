"""Builds the SQL for the initial data of a new zone, of each zone level, and of a rebuilt zone.

Nothing here writes to the database.
"""

from collections.abc import Callable, Container, Sequence

from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import StorageError
from oned.config import Config
from oned.model.access import rules
from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.access.rules import Rules
from oned.model.accounts import passwords, protection, services
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User, stored_password
from oned.model.calls.data_migrations import PROGRESS
from oned.model.common import sealing
from oned.model.federation import membership
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables import attributes, counters, levels, recognition, zone_history
from oned.model.tables.entry import Change, Reader, Statement
from oned.model.zones import LOCAL_ZONE, Zone
from oned.raft.types import Member, ServerId
from oned.resources.accounts.acls import FIRST_RULES
from oned.resources.accounts.vdcs import grants
from oned.resources.catalogue import DATA_MIGRATIONS, LATEST, MODELS, TABLES
from oned.resources.clusters import Cluster
from oned.resources.federation import rebuilds
from oned.resources.zone import defaults
from oned.resources.zone.defaults import ONEADMIN_GROUP_NAME
from oned.storage import credentials
from oned.template import Template, Vector

SERVERADMIN = 1
SERVERADMIN_DRIVER = "server_cipher"
ZONE_NAME = "OpenNebula"


def bootstrap_change(
    *,
    oneadmin: tuple[str, str],
    serveradmin_password: str,
    zone_endpoint: str,
    server: Member | None,
    now: int,
    level: int = LATEST,
    config: Config = Config(),  # noqa: B008  # immutable
    token: Callable[[int], str] = SYSTEM.token,
    key: AttributeCipher | None = None,
) -> Change:
    """Return the change that creates a zone.

    Args:
        oneadmin: name and password of the administrator.
        serveradmin_password: the password of the user that OpenNebula's own services log in as.
        zone_endpoint: where clients reach the zone.
        server: the seed, if it is a member from the start. Its ID is marked as allocated.
        now: seconds since the epoch.
        level: the zone's level, at least the floor. Only tests choose it.
        config: oned.conf.
        token: generates secrets; see ``Sources``.
        key: the zone's ``one_key``. With it, the zone protects its credentials, and hashing blocks.
    """
    name, password = oneadmin
    stored = stored_password("core", password)
    if key:
        stored = passwords.HashInput.seeded(stored, token(16)).compute()
    users = (
        _user(ONEADMIN, name, stored, "core", token(32)),
        _user(
            SERVERADMIN,
            services.NAME,
            stored_password("core", serveradmin_password),
            SERVERADMIN_DRIVER,
            token(32),
        ),
    )
    groups = (
        Group(
            oid=ONEADMIN,
            gid=ONEADMIN,
            name=ONEADMIN_GROUP_NAME,
            gname=ONEADMIN_GROUP_NAME,
            users=ReferenceSet(user.oid for user in users),
        ),
        Group(
            oid=USERS_GROUP,
            gid=USERS_GROUP,
            name="users",
            gname="users",
            template=_users_template(),
        ),
    )
    last_ids = {
        rules.TABLE: max(rule.oid for rule in FIRST_RULES),
        counters.ZONE_SERVER: server.server_id if server else -1,
    }
    first_rules = Rules(FIRST_RULES, zone_id=LOCAL_ZONE)
    change = Change(
        (
            *[rules.insert(rule) for rule in FIRST_RULES],
            *[group.insert() for group in groups],
            *[user.insert() for user in users],
            _zone(zone_endpoint, server).insert(),
            *[counters.start(table, oid) for table, oid in last_ids.items()],
            *_added_by_levels(0, level),
            *defaults.of_datastores(config, name, Cluster.first()[0]),
            *defaults.of_groups(config, [USERS_GROUP], first_rules, last_ids[rules.TABLE]),
            *grants.first_rows(config, [USERS_GROUP], lambda _rule: True),
            zone_history.begun(now, token),
            *recognition.renewed((), token(recognition.KEY_BYTES)),
            services.kept(serveradmin_password),
        )
    )
    if key is None:
        return change
    marks = (protection.ON, sealing.key_mark(key))
    change += Change(tuple(step for mark in marks for step in attributes.put(*mark)))
    return credentials.encrypted_with(key, change)


def raised(reader: Reader, level: int) -> Change:
    """Return the change that raises an open zone to ``level``, and starts its data migrations.

    No other change may happen until it is applied.
    """
    before = levels.of(reader)
    due = [
        migration.start(reader)
        for migration in DATA_MIGRATIONS.values()
        if migration.is_automatic and before < migration.level <= level
    ]
    started = [PROGRESS.insert(progress) for progress in due if progress]
    counted = {name for (name,) in reader.rows("SELECT tablename FROM pool_control")}
    return Change((*_added_by_levels(before, level, counted), *started))


def _added_by_levels(
    after: int, level: int, counted: Container[object] = ()
) -> tuple[Statement, ...]:
    """Return the statements that take a zone from the level ``after`` to ``level``.

    They create the new levels' ID counters and default objects, and record the level. The tables
    in ``counted`` have their counters already.
    """
    models = [model for model in MODELS if after < model.KIND.level <= level]
    tables = [
        table for table in TABLES if after < table.level <= level and table.name not in counted
    ]
    return (*defaults.of_tables(models, tables), *levels.reached(level))


def forced_bootstrap_change(
    reader: Reader,
    server: Member | None,
    *,
    now: int,
    oneadmin: tuple[str, str] | None = None,
    endpoint: str | None = None,
    learners: Sequence[Member] = (),
    token: Callable[[int], str] = SYSTEM.token,
) -> Change:
    """Return the change that makes ``server`` the zone's only voter; None means a solo server.

    The zone gets a new history ID, so that the excluded servers cannot rejoin with their data, and
    a new secret with which its servers prove their membership.

    Args:
        reader: reads the zone's current tables.
        server: its ID is marked as allocated.
        now: seconds since the epoch.
        oneadmin: the administrator's name and new password. That user is also enabled, and set to
            the ``core`` driver. Unchanged if None.
        endpoint: the zone's new endpoint; unchanged if None.
        learners: further members.
        token: generates secrets; see ``Sources``.

    Raises:
        StorageError: the tables have no zone, or the administrator has another name.
    """
    zone = Zone.load(reader, membership.zone_id(reader))
    if zone is None:
        raise StorageError("there is no zone in it")
    zone.servers = {}
    if endpoint is not None:
        zone.template.set("ENDPOINT", endpoint)
    statements = [
        zone_history.rebuilt(reader, now, token),
        *recognition.renewed(recognition.read(reader), token(recognition.KEY_BYTES)),
        *rebuilds.noted(reader, endpoint),
    ]
    for member in (server, *learners) if server else ():
        _register(zone, member)
        statements.append(counters.raise_to(counters.ZONE_SERVER, member.server_id))
    if oneadmin is not None:
        statements.append(_with_password(reader, *oneadmin, token))
    return Change((zone.update(), *statements))


def _with_password(
    reader: Reader, name: str, password: str, token: Callable[[int], str]
) -> Statement:
    """Return the UPDATE that enables the administrator, with this password and the core driver.

    Another password than before ends the user's logins. In a protected zone, hashing blocks.

    Raises:
        StorageError: the administrator is not called ``name``.
    """
    user = User.load(reader, ONEADMIN)
    if user is None or user.name != name:
        raise StorageError(
            f"the administrator of this zone is not called {name}. If ONE_AUTH names your own"
            " login, unset it. Otherwise, correct the server's one_auth"
        )
    user.driver = "core"
    user.enabled = True
    is_unchanged = passwords.matches(user.password, password)
    if not is_unchanged:
        user.stamp = token(8)
    digest = stored_password("core", password)
    if not protection.is_on(reader):
        user.password = digest
    elif not (is_unchanged and passwords.is_slow_hash(user.password)):
        # A matching hash stays, so that it still equals the primary's or the federation's.
        user.password = passwords.HashInput.seeded(digest, token(16)).compute()
    return user.update()


def server_id_for(reader: Reader, name: str) -> ServerId:
    """Return the ID of the server with this name, or else an ID that was never used."""
    zone = Zone.load(reader, membership.zone_id(reader))
    known = zone.servers.values() if zone else ()
    for server in known:
        if server.get("NAME") == name:
            return ServerId(int(server["ID"]))
    return ServerId(counters.last_oid(reader, counters.ZONE_SERVER) + 1)


def _user(oid: int, name: str, password: str, driver: str, token_password: str) -> User:
    """Build a user in the oneadmin group. ``password`` must already be in its stored form."""
    template = Template()
    template.set(TOKEN_PASSWORD, token_password)
    return User(
        oid=oid,
        uid=oid,
        gid=ONEADMIN,
        gname=ONEADMIN_GROUP_NAME,
        name=name,
        groups={ONEADMIN},
        password=password,
        driver=driver,
        template=template,
    )


def _users_template() -> Template:
    """Return the template of the group ``users``, which sets its FireEdge views."""
    template = Template()
    template.set(
        "FIREEDGE",
        Vector(
            {
                "VIEWS": "cloud",
                "DEFAULT_VIEW": "cloud",
                "GROUP_ADMIN_VIEWS": "groupadmin,cloud",
                "GROUP_ADMIN_DEFAULT_VIEW": "groupadmin",
            }
        ),
    )
    return template


def _zone(endpoint: str, server: Member | None) -> Zone:
    """Build the object of a new zone, with ``server`` as its only server, if one is given."""
    zone = Zone(oid=LOCAL_ZONE, name=ZONE_NAME)
    zone.template.set("ENDPOINT", endpoint)
    if server:
        _register(zone, server)
    return zone


def _register(zone: Zone, server: Member) -> None:
    """Add a server's ID, name and endpoints to the ``zone`` object, in memory."""
    zone.add_server(
        server.server_id,
        {
            "NAME": server.name,
            "ENDPOINT": server.endpoint,
            "ENDPOINT_PEER": server.peer_endpoint,
        },
    )
