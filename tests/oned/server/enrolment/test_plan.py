"""What ``setup``, ``bootstrap``, ``join`` and ``restore`` decide from the state of a machine."""

from dataclasses import replace
from pathlib import Path

import pytest

from oned.base.errors import JoinError
from oned.config import SOLO, load_environment, parse_config
from oned.server.enrolment import plan
from oned.server.enrolment.machine import Database, Machine, observe
from oned.server.enrolment.plan import UPKEEP, Step
from oned.server.sealing.layout import Layout

EMPTY = Machine()
CERTIFY = (Step.AUTHORITY, Step.CERTIFICATE)
CREATED = Machine(database=Database.UNUSED, zone="z", name="a", has_login=True, is_alone=True)
FIRST = replace(
    CREATED,
    database=Database.USED,
    authority="z",
    issues=True,
    certificates=frozenset({"ca", "a"}),
    has_api_certificate=True,
    has_floating_ip=True,
)
WAS_SOLO = Machine(server_id=0, database=Database.USED, name="a", has_login=True)


@pytest.mark.parametrize(
    ("machine", "steps"),
    [
        (EMPTY, (Step.LOGIN, Step.DATABASE, *CERTIFY)),
        (Machine(server_id=0, has_login=True), (Step.DATABASE, *CERTIFY)),
        (Machine(server_id=1), ()),
        (Machine(is_managed=True), ()),
        (CREATED, CERTIFY),
        (FIRST, ()),
        # It has joined, or lost its disk or its settings.
        (Machine(certificates=frozenset({"ca"})), ()),
        (Machine(issues=True), ()),
        (Machine(database=Database.GONE), ()),
        (Machine(database=Database.UNREADABLE), ()),
        (replace(CREATED, database=Database.USED), ()),
        (Machine(server_id=SOLO), (Step.LOGIN, Step.AUTHORITY)),
        (Machine(server_id=SOLO, database=Database.USED), (Step.AUTHORITY,)),
        (Machine(server_id=SOLO, database=Database.USED, has_api_certificate=True), ()),
        (Machine(server_id=SOLO, database=Database.USED, zone="z"), ()),
        # OpenNebula's way: alone at first, then SERVER_ID is set.
        (WAS_SOLO, CERTIFY),
        (replace(WAS_SOLO, issues=True, authority="z"), (Step.CERTIFICATE,)),
        (replace(WAS_SOLO, certificates=frozenset({"ca", "b"})), ()),
        (replace(FIRST, name="b"), (Step.CERTIFICATE,)),
        (replace(FIRST, name="b", is_named_otherwise=True), ()),
        (replace(FIRST, name="b", authority="other"), ()),
    ],
)
def test_setup_gives_only_a_first_server_what_it_lacks(machine, steps):
    assert plan.setup(machine) == (*steps, *UPKEEP)


def test_bootstrap_makes_the_key_once_the_zone_works_and_only_for_somebody():
    machine = replace(FIRST, has_unit=True, has_backup=True)
    steps = (Step.START, Step.RECOVERY_KEY, Step.DEPOSIT, Step.BACKUP)
    assert plan.bootstrap(machine, delivers_key=True) == steps
    assert Step.RECOVERY_KEY not in plan.bootstrap(machine, delivers_key=False)
    done = replace(machine, has_sealing_key=True, has_deposit=True)
    assert plan.bootstrap(done, delivers_key=True) == (Step.START,)


@pytest.mark.parametrize(
    ("machine", "cause"),
    [
        (Machine(database=Database.GONE), "files of a zone"),
        (Machine(remains=(Path("ca.key"),)), "files of a zone"),
        (Machine(database=Database.UNREADABLE), "already has a database"),
        (replace(FIRST, has_floating_ip=False), "already has a database"),
        (replace(FIRST, issues=False), "already has a database"),
    ],
)
def test_bootstrap_leaves_another_zone_alone(machine, cause):
    with pytest.raises(JoinError, match=cause):
        plan.bootstrap(machine, delivers_key=True)


@pytest.mark.parametrize(
    ("zone", "name", "history", "cause"),
    [
        ("other", "a", "", "a zone of its own"),
        ("z", "a", "later", "a restored copy"),
        ("z", "b", "", "the zone's server a"),
    ],
)
def test_join_gives_a_database_up_only_by_force(zone, name, history, cause):
    with pytest.raises(JoinError, match=cause):
        plan.join(FIRST, zone, name=name, history=history, force=False)
    steps = plan.join(FIRST, zone, name=name, history=history, force=True)
    assert steps[1:3] == (Step.RETIRE_AUTHORITY, Step.RETIRE_DATABASE)


def test_a_member_that_joins_again_keeps_its_database_and_the_ca():
    steps = plan.join(FIRST, "z", name="a", history="", force=False)
    assert steps == (Step.ADMISSION, Step.FILES, Step.REGISTER)


@pytest.mark.parametrize(
    ("machine", "brings_authority", "has_recovery_key", "steps"),
    [
        (EMPTY, False, False, (Step.RESTORE_WITH_NEW_AUTHORITY,)),
        (EMPTY, False, True, (Step.RESTORE_WITH_NEW_AUTHORITY,)),
        (EMPTY, True, True, (Step.RESTORE, Step.RECOVER_AUTHORITY)),
        (replace(FIRST, issues=False), False, True, (Step.RESTORE, Step.RECOVER_AUTHORITY)),
        (replace(FIRST, issues=False), False, False, (Step.RESTORE,)),
        (FIRST, True, True, (Step.RESTORE,)),
        (Machine(server_id=SOLO), False, False, (Step.RESTORE,)),
    ],
)
def test_a_restore_says_where_the_ca_comes_from(machine, brings_authority, has_recovery_key, steps):
    assert plan.restore(
        machine,
        is_rebuilt=False,
        keeps_servers=False,
        brings_authority=brings_authority,
        has_recovery_key=has_recovery_key,
    ) == (*steps, *UPKEEP)


def test_only_a_backup_counts_as_one_and_no_note_beside_the_database_is_observed(tmp_path):
    environ = {"ONE_LOCATION": str(tmp_path)}
    config = parse_config("", path=tmp_path / "etc/oned.conf", environ=environ)
    layout = Layout(config, load_environment(config, environ))
    (tmp_path / "var/backups").mkdir(parents=True)
    empty = observe(layout, environ, has_unit=True)
    for name in ("nightly-backup.deadline", "founding", "one.db.home"):
        (tmp_path / "var" / name).touch()
    assert observe(layout, environ, has_unit=True) == empty
    (tmp_path / "var/backups/one-20270101T000000Z-zone.bck").touch()
    assert (empty.has_backup, observe(layout, environ, has_unit=True).has_backup) == (False, True)
