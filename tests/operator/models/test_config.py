"""``spec.config`` is validated before it is written, and its secrets stay in Secrets."""

import base64
import pickle
from dataclasses import astuple

import pytest
from structlog.testing import capture_logs

from oned.config import parse_config
from onezone_operator.config import Allowed, Settings
from onezone_operator.kube.apply import secret_data
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.steps import ApplyObjects
from onezone_operator.resources.configuration import build_oned_conf
from tests.operator.support.convergence import converge
from tests.operator.support.facts import NOW, build_observed, build_zone
from tests.operator.support.settling import grown
from tests.operator.support.world import World

REFERENCE = {"secretKeyRef": {"name": "onezone-db", "key": "password"}}
WITH_SECRET = {"DB": {"PASSWD": REFERENCE}}
PASSES = 150


def decide(config, allowed):
    zone, observed = build_zone(config=config), build_observed(build_zone(), allowed=allowed)
    step = plan(zone, observed, NOW)
    return step, build_status(zone, observed, step, NOW).condition("ConfigInSync")


@pytest.mark.parametrize(
    ("config", "cause"),
    [
        ({"MAX_CONN": 0}, "MAX_CONN must be an integer from 1"),
        ({"MAX_CONN": True}, "MAX_CONN must be an integer"),
        ({"MAX_CONN": 1.5}, "MAX_CONN must be an integer"),
        ({"MAX_CONN": None}, "MAX_CONN must be an integer"),
        ({"MAX_CONN": {"A": "1"}}, "MAX_CONN must be an integer"),
        ({"MAX_CONN": [1, 2]}, "cannot be repeated"),
        ({"MAX_CONN": 1, "max_conn": 2}, "given twice"),
        ({"MAX_CON": 1}, "did you mean MAX_CONN?"),
        ({"VNC_PORTS": {"STRAT": 6000}}, "did you mean START?"),
        ({"VNC_PORTS": 6000}, "must be a map"),
        ({"DEFAULT_UMASK": 0o77}, "must be in quotes"),
        ({"port": 1}, "PORT is set by the operator"),
        ({"RAFT_LEADER_HOOK": {"COMMAND": "/bin/true"}}, "set by the operator"),
        ({"RAFT": {"LOG_RETENTION": 5}}, "use spec.raft.logRetention"),
        ({"A = 1\nPORT": "1"}, "is not a name"),
        ({"LOG_CALL_FORMAT": "a\\"}, "backslash"),
        ({"LOG_CALL_FORMAT": 'a"\nPORT = 1'}, "one line"),
        ({"DB": {"PASSWD": "plain"}}, "give it as secretKeyRef"),
        ({"DB": {"PASSWD": {"secretKeyRef": {"name": "../a", "key": "b"}}}}, "name and a key"),
        ({"VM_ENCRYPTED_ATTR": ["A"] * 1025}, "at most 1024 values"),
        ({"VM_RESTRICTED_ATTR": ["EMULATER"]}, "meant to be EMULATOR"),
        ({"HOSTNAME": ["a" * 4096] * 17}, "at most 65536 characters"),
    ],
)
def test_an_invalid_config_is_named_and_not_written(config, cause):
    step, condition = decide(config, Allowed.everything())
    assert (step.reason, condition.reason, condition.status) == (*["InvalidConfig"] * 2, "False")
    assert cause in condition.message


@pytest.mark.parametrize(
    ("config", "entry"),
    [
        ({"VM_MAD": [{"EXECUTABLE": "other"}]}, "VM_MAD"),
        ({"datastore_location": "/etc/one"}, "DATASTORE_LOCATION"),
        ({"VM_RESTRICTED_ATTR": []}, "VM_RESTRICTED_ATTR"),
        ({"VM_HOOK": {"COMMAND": "a"}}, "VM_HOOK"),
    ],
)
def test_programs_and_paths_need_permission(config, entry):
    step, condition = decide(config, Allowed(images=("*",)))
    assert step.reason == condition.reason == "NotAllowed"
    assert f"{entry} is not allowed" in condition.message
    step, _ = decide(config, Allowed(images=("*",), config=(entry,)))
    assert isinstance(step, ApplyObjects)


def set_password(world, value):
    if ("Secret", "onezone-db") not in world.objects:
        world.put("Secret", "onezone-db", {})
    world.objects["Secret", "onezone-db"]["data"] = {"password": base64.b64encode(value).decode()}


def pods(world):
    return {live["metadata"]["uid"] for (kind, _), live in world.objects.items() if kind == "Pod"}


def mounted(world):
    """The oned.conf that a new pod would start with."""
    volume = world.objects["StatefulSet", "zone"]["spec"]["template"]["spec"]["volumes"][0]
    if "secret" in volume:
        secret = world.objects["Secret", volume["secret"]["secretName"]]
        return secret_data(secret)["oned.conf"].decode()
    return world.objects["ConfigMap", volume["configMap"]["name"]]["data"]["oned.conf"]


async def run(world, passes=5):
    for _ in range(passes):
        await world.run_pass()
        world.step()
    return world.zone().status.condition("ConfigInSync")


async def test_a_new_zone_waits_for_a_valid_config():
    world = World()
    world.declare(replicas=1, config=WITH_SECRET)
    assert "Secret onezone-db does not exist" in (await run(world)).message
    assert not pods(world)
    set_password(world, b"hunter2")
    await converge(world, PASSES)
    assert 'PASSWD = "hunter2"' in mounted(world)


async def test_a_zone_keeps_its_last_valid_config_and_is_still_managed():
    world = await grown(3)
    world.declare(config={"MAX_CONN": 7})
    await converge(world, PASSES)
    before = pods(world)
    world.declare(config={"MAX_CONN": "many"}, replicas=5)
    assert (await run(world, 60)).reason == "InvalidConfig"
    assert 'MAX_CONN = "7"' in mounted(world)
    assert before < pods(world)
    assert len(world.voters()) == 5


async def test_a_secret_is_rolled_out_held_when_broken_and_removed():
    world = await grown(3)
    original = mounted(world)
    world.declare(config=WITH_SECRET)
    with capture_logs() as logs:
        for password in ("hunter2", "hunter3"):
            before = pods(world)
            set_password(world, f"{password}\n".encode())
            await converge(world, PASSES)
            assert f'PASSWD = "{password}"' in mounted(world)
            assert not before & pods(world)
        state = pods(world), mounted(world)
        for broken in (b"hunter\\", b"hunter\xff"):
            set_password(world, broken)
            assert "key password of Secret onezone-db" in (await run(world)).message
            assert (pods(world), mounted(world)) == state
            # Secrets are in base64, so this covers every other object and the events.
            assert b"hunter" not in pickle.dumps(world)
    assert "hunter" not in repr(logs)

    world.declare(config={})
    copy = ("Secret", "zone-oned-conf")
    for _ in range(60):
        await run(world, 1)
        assert secret_data(world.objects[copy]) or not state[0] & pods(world)
    assert (mounted(world), secret_data(world.objects[copy])) == (original, {})


@pytest.mark.parametrize("exists", [True, False])
async def test_a_secret_that_is_not_allowed_is_neither_copied_nor_revealed(exists):
    world = await grown(1)
    world.reconciler().settings = Settings(oned_image="oned:1", allowed=Allowed(secrets=()))
    if exists:
        set_password(world, b"hunter2")
    world.declare(config=WITH_SECRET)
    assert "allowed.secrets" in (await run(world)).message
    assert ("Secret", "zone-oned-conf") not in world.objects


async def test_a_foreign_secret_is_not_overwritten():
    world = await grown(1)
    world.put("Secret", "zone-oned-conf", {"data": {"a": "Yg=="}})
    assert (await run(world)).status == "True"
    set_password(world, b"hunter2")
    world.declare(config=WITH_SECRET)
    assert "does not belong" in (await run(world)).message
    assert secret_data(world.objects["Secret", "zone-oned-conf"]) == {"a": b"b"}


def test_the_daemon_reads_the_retention():
    zone = build_zone(retention={"doneVmDays": 30, "accountingDays": 400})
    assert astuple(parse_config(build_oned_conf(zone)).retention) == (30, 0, 400)


def test_the_daemon_reads_the_audit_settings():
    def read(**spec):
        return astuple(parse_config(build_oned_conf(build_zone(**spec))).audit)

    assert read() == read(audit={}) == (True, 365, 128)
    assert read(audit={"enabled": False, "days": 7, "sizeMb": 2}) == (False, 7, 2)
