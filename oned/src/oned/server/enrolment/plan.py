"""Decides what ``oned setup``, ``bootstrap``, ``join`` and ``onedb restore`` do to a machine.

The steps are ordered so that the machine itself shows what an interrupted command has left to do.
A new zone's database comes first, and its CA and certificates follow from it. So certificates
without a database always mean a zone that is elsewhere or lost, and a new one would hide that.
"""

from collections.abc import Mapping
from enum import Enum

from oned.base.errors import JoinError
from oned.config import AUTO, SOLO
from oned.manual import cite
from oned.server.enrolment.machine import Database, Machine

_START_OVER = f"To start over, see {cite('uninstall#on-bare-metal')}"


class Step(Enum):
    """A change to a machine. The value completes "This will"."""

    SETTINGS = "write oned.conf"
    LOGIN = "create oneadmin's password"
    DATABASE = "create the database of a new zone"
    AUTHORITY = "create the zone's CA"
    CERTIFICATE = "issue this server's certificate"
    ADMISSION = "get this server's certificate from the zone's CA"
    STOP = "stop the server"
    RETIRE_AUTHORITY = "put this machine's CA aside"
    RETIRE_DATABASE = "put this machine's database aside"
    FILES = "install the zone's settings, keys and hook scripts"
    REGISTER = "add this server to the zone"
    RESTORE = "rebuild the zone on this server"
    RESTORE_WITH_NEW_AUTHORITY = "rebuild the zone on this server, with a new CA"
    RECOVER_AUTHORITY = "restore the zone's CA"
    START = "start the server"
    RECOVERY_KEY = "seal the backups for a recovery key"
    BACKUP = "take a first backup"
    RENEW = "renew the certificates that need it"
    DEPOSIT = "encrypt root's files for the backups"


UPKEEP = (Step.RENEW, Step.DEPOSIT)
"""The steps that look for themselves whether anything is due. Their failure is only a warning."""

type Plan = tuple[Step, ...]


def setup(machine: Machine) -> Plan:
    """Return the steps before a start of the server. An empty machine gets a new zone."""
    if machine.is_managed:
        return UPKEEP
    is_empty = machine.database is Database.NONE
    is_unclaimed = not (machine.issues or machine.certificates)
    if machine.server_id == SOLO:
        has_no_zone = not machine.zone and machine.database is not Database.UNREADABLE
        steps = {
            Step.LOGIN: is_empty and not machine.has_login,
            Step.AUTHORITY: is_unclaimed and has_no_zone and not machine.has_api_certificate,
        }
        return *_chosen(steps), *UPKEEP
    if is_empty and is_unclaimed and machine.server_id in (AUTO, 0):
        return *_new_zone(machine), *UPKEEP
    return *_certificates(machine), *UPKEEP


def bootstrap(machine: Machine, *, delivers_key: bool) -> Plan:
    """Return what is left to make the machine the running first server of a zone.

    The recovery key comes last, so that no later failure makes its reader discard the output.
    Unless the command ``delivers_key`` to somebody, there is none.

    Raises:
        JoinError: the machine has or had a zone that this command cannot have made.
    """
    if machine.database in (Database.NONE, Database.GONE):
        note = (f"{machine.path}.synced",) if machine.database is Database.GONE else ()
        if found := (*note, *map(str, machine.remains)):
            raise JoinError(
                f"This machine has files of a zone, but not its database: {', '.join(found)}."
                f" Nothing was changed. Join that zone again, or restore its backup. {_START_OVER}"
            )
        zone = (Step.SETTINGS, *_new_zone(machine))
    else:
        zone = _certificates(machine)
        is_its_ca = machine.issues and machine.authority == machine.zone
        has_its_ca = is_its_ca or Step.AUTHORITY in zone
        if not (machine.has_floating_ip and machine.zone and machine.name and has_its_ca):
            raise JoinError(
                f"This machine already has a database, {machine.path}. Nothing was changed."
                f" {_START_OVER}"
            )
    seals = delivers_key and not machine.has_sealing_key
    steps = {
        Step.RENEW: not machine.has_api_certificate,
        Step.START: machine.has_unit,
        Step.RECOVERY_KEY: seals,
        Step.DEPOSIT: not machine.has_deposit,
        Step.BACKUP: machine.has_unit and (seals or not machine.has_backup),
    }
    return *zone, *_chosen(steps)


def join(
    machine: Machine, zone: str, *, name: str = "", history: str | None = None, force: bool
) -> Plan:
    """Return the steps that make the machine the server ``name`` of the zone with that UUID.

    ``history`` is the zone's, from the offer to an open invitation. Without one, the zone lists the
    server already, and its ``name`` is unknown until the token is redeemed.

    Raises:
        JoinError: the machine's database would have to be given up, and there is no ``force``.
    """
    is_open = history is not None
    cause = ""
    if machine.database is Database.UNREADABLE:
        cause = "data that cannot be read"
    elif machine.database in (Database.NONE, Database.GONE):
        pass
    elif machine.zone != zone:
        cause = "a zone of its own"
    elif history not in (None, machine.history) or (force and machine.is_alone and not is_open):
        cause = "a restored copy of this zone, or the zone as it was before a restore"
    elif is_open and machine.name not in ("", name):
        cause = f"the data of the zone's server {machine.name}"
    elif name and machine.name not in ("", name) and not force:
        raise JoinError(
            f"this machine is {machine.name}, the token is for {name}: nothing was changed. Type"
            f" the command on the machine of {name}, with a new token: 'onezone server-invite 0"
            f" {name}' prints it"
        )
    if cause and not force:
        raise JoinError(
            f"this machine has {cause}, in the database {machine.path}. To give it up, repeat the"
            " command with --force: the database is kept under another name"
        )
    steps = {
        Step.ADMISSION: is_open,
        Step.STOP: machine.has_unit,
        # Before the database, which alone shows that a CA of this zone is a copy's.
        Step.RETIRE_AUTHORITY: bool(machine.authority and (cause or machine.authority != zone)),
        Step.RETIRE_DATABASE: bool(cause),
        Step.FILES: True,
        Step.REGISTER: is_open,
        Step.RENEW: not is_open,
        Step.START: machine.has_unit,
        Step.BACKUP: machine.has_unit,
    }
    return _chosen(steps)


def restore(
    machine: Machine,
    *,
    is_rebuilt: bool,
    keeps_servers: bool,
    brings_authority: bool,
    has_recovery_key: bool,
) -> Plan:
    """Return the steps that bring a zone back on the machine.

    ``is_rebuilt`` says that an interrupted restore has already put the database in place.
    A missing CA comes from a backup that ``brings_authority``, or from a server's sealed copy,
    which needs the recovery key. A machine that has no certificate either gets a new CA.
    """
    lacks_authority = not (machine.issues or machine.server_id == SOLO)
    is_server = bool(machine.certificates - {"ca"})
    needs_new = lacks_authority and not (brings_authority or is_server)
    recovers = brings_authority or (is_server and has_recovery_key)
    steps = {
        Step.STOP: machine.has_unit,
        Step.RESTORE_WITH_NEW_AUTHORITY if needs_new else Step.RESTORE: not is_rebuilt,
        Step.RECOVER_AUTHORITY: lacks_authority and recovers and not keeps_servers,
        Step.RENEW: True,
        Step.DEPOSIT: True,
        Step.START: machine.has_unit,
    }
    return _chosen(steps)


def _new_zone(machine: Machine) -> Plan:
    """Return the steps that create a zone on an empty machine."""
    login = () if machine.has_login else (Step.LOGIN,)
    return *login, Step.DATABASE, Step.AUTHORITY, Step.CERTIFICATE


def _certificates(machine: Machine) -> Plan:
    """Return the steps that certify a server for the name that its database gives it.

    A CA is created only for a zone that never had one: it is new, or its server was solo.
    """
    if not machine.name or machine.name in machine.certificates:
        return ()
    is_new = machine.database is Database.UNUSED or not machine.zone
    if is_new and not (machine.issues or machine.certificates):
        return Step.AUTHORITY, Step.CERTIFICATE
    if machine.zone:
        is_wanted = machine.authority == machine.zone and (is_new or not machine.is_named_otherwise)
    else:
        is_wanted = machine.certificates <= {"ca"}
    return (Step.CERTIFICATE,) if machine.issues and is_wanted else ()


def _chosen(steps: Mapping[Step, bool]) -> Plan:
    """Return the steps whose condition holds, in their order."""
    return tuple(step for step, is_needed in steps.items() if is_needed)
