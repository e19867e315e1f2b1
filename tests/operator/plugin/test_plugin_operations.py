"""``kubectl onezone promote``, ``replace``, ``recover`` and ``restore``, from start to finish.

The operator reconciles the same model world while the command runs.
"""

import asyncio
import contextlib
import itertools
import json
import logging

import pytest
import structlog
import yaml
from click.testing import CliRunner
from cryptography.hazmat.primitives import serialization

from onezone_operator import naming
from onezone_operator.errors import OperatorError, ZoneBusy, ZoneOutcomeUnknown, ZoneRefused
from onezone_operator.kube.observe import secret_data
from onezone_operator.plugin import follow
from onezone_operator.plugin import main as plugin
from tests.operator.support.copies import CopiedWorld
from tests.operator.support.kube_server import KubeServer
from tests.operator.support.operations import DELETED
from tests.operator.support.settling import grown, settle, watch, with_fitness

LOCATION = "s3://backups/zone.bck"
STORAGE = {"storage": {"volume": {"claimName": "backups"}}}


@pytest.fixture(autouse=True)
def quiet():
    """Keep the operator's log out of the command's output."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))


@pytest.fixture
async def server(tmp_path, unused_tcp_port_factory, monkeypatch):
    monkeypatch.chdir(tmp_path)
    server = KubeServer(await grown(3))
    server.kubeconfig = await server.start(unused_tcp_port_factory(), tmp_path)
    server.writable = {naming.TASK_KIND}
    monkeypatch.setattr(follow, "POLL_SECONDS", 0.02)
    yield server
    await server.stop()


@pytest.fixture
def run(server):
    """Run the command in a thread, and the operator until it ends."""

    async def operator():
        while True:
            with contextlib.suppress(OperatorError):
                await server.world.run_pass()
            server.world.step()
            await asyncio.sleep(0.01)

    async def invoke(*arguments, works=True):
        task = asyncio.create_task(operator()) if works else None
        try:
            return await asyncio.to_thread(
                CliRunner().invoke,
                plugin.main,
                [*arguments, "--kubeconfig", str(server.kubeconfig)],
            )
        finally:
            if task is not None:
                task.cancel()

    return invoke


def tasks(server):
    return {task.name: task for task in server.world.tasks()}


async def test_promote_hands_over_and_says_who_leads(run, server):
    answer = await run("promote", "zone", "2")
    assert answer.exit_code == 0, answer.output
    assert answer.stdout == "zone-2 leads\n"
    assert answer.stderr.startswith("onezonetask zone-handover-")
    assert server.world.leader == "zone-2"
    (task,) = tasks(server).values()
    assert (task.spec.server, task.spec.zone_ref.name) == ("zone-2", "zone")


async def test_promote_without_a_server_lets_the_best_lead(run, server):
    answer = await run("promote", "zone", "-o", "json")
    assert answer.exit_code == 0, answer.output
    data = json.loads(answer.stdout)
    assert (data["kind"], data["spec"]["type"]) == ("OneZoneTask", "HandOver")
    assert data["status"]["conditions"][0]["status"] == "True"
    assert server.world.leader != "zone-0"


async def test_promote_works_without_an_operator(run, server):
    server.writable = set()
    answer = await run("promote", "zone", "zone-1", "--direct", works=False)
    assert (answer.exit_code, answer.stdout) == (0, "zone-1 leads\n")
    assert server.world.leader == "zone-1"
    assert server.written == []


@pytest.mark.parametrize("way", [(), ("--direct",)])
async def test_an_impaired_server_is_shown_refused_kept_and_released(run, server, way):
    world = await with_fitness(server.world, "zone-2")
    shown = await run("status", "zone", works=False)
    assert shown.exit_code == 0, shown.output
    assert "Fitness:  ServersImpaired: zone-2 has a clock that is 61 s behind" in shown.stdout
    assert shown.stdout.count("61 s behind") == 1
    data = json.loads((await run("status", "zone", "-o", "json", works=False)).stdout)
    assert [it["fitness"]["state"] for it in data["servers"]] == ["fit", "fit", "impaired"]
    answer = await run("promote", "zone", "2", "--despite", "cpu", *way)
    assert (answer.exit_code, world.leader) == (1, "zone-0")
    assert "set despite (--despite) to clock. zone-2 has a clock" in answer.stderr
    world.objects = {key: it for key, it in world.objects.items() if key[0] != naming.TASK_KIND}
    answer = await run("promote", "zone", "2", "--despite", "Clock, cpu", *way)
    assert answer.stdout == "zone-2 leads, and is kept despite clock, cpu\n", answer.output
    await watch(world)
    assert world.leader == "zone-2"
    answer = await run("release", "zone", *way)
    assert answer.stdout == "No leader is kept despite its impairments\n", answer.output
    await watch(world)
    assert world.leader != "zone-2"


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("2", "--despite", "clok"), "name some of address, api_port"),
        (("2", "--despite", ""), "name some of address, api_port"),
        (("--despite", "clock"), "--despite needs a SERVER"),
    ],
)
async def test_a_wrong_despite_creates_no_task(run, server, words, error):
    answer = await run("promote", "zone", *words, works=False)
    assert (answer.exit_code, tasks(server)) == (2, {})
    assert error in answer.stderr


async def test_direct_needs_the_credentials_and_a_member(run, server):
    answer = await run("promote", "zone", "zone-7", "--direct", works=False)
    assert answer.exit_code == 1
    assert "zone-7 is not a member of the zone, which has: zone-0, zone-1, zone-2" in answer.stderr
    assert "try:   kubectl onezone status zone" in answer.stderr
    server.world.refusal = "Server 1 (zone-1) is too far behind"
    answer = await run("promote", "zone", "zone-1", "--direct", works=False)
    assert answer.exit_code == 1
    assert "too far behind" in answer.stderr
    server.forbidden = {"Secret"}
    answer = await run("promote", "zone", "zone-1", "--direct", works=False)
    assert answer.exit_code == 1
    assert "Secret zone-auth cannot be read" in answer.stderr
    assert server.world.session not in answer.output


@pytest.mark.parametrize(
    ("kind", "last_line"),
    [
        (ZoneRefused, "try:   kubectl onezone status zone"),
        (ZoneBusy, "Nothing was changed. The same command may work in a moment."),
        (ZoneOutcomeUnknown, "The call may have taken effect. Check that before you repeat it."),
    ],
)
async def test_direct_advises_by_the_kind_of_the_failure(run, server, kind, last_line):
    server.world.refusal, server.world.refusal_kind = "Any words", kind
    answer = await run("promote", "zone", "zone-1", "--direct", works=False)
    assert (answer.exit_code, answer.stderr.splitlines()[-1]) == (1, last_line)


async def test_a_task_that_fails_is_told_with_the_next_command(run, server):
    answer = await run("promote", "zone", "zone-9")
    assert (answer.exit_code, answer.stdout) == (1, "")
    assert "error: zone-9 is not a member of the zone" in answer.stderr
    assert "try:   kubectl onezone status zone -n front" in answer.stderr


async def test_replace_tells_its_steps(run, server):
    answer = await run("replace", "zone", "1")
    assert answer.exit_code == 0, answer.output
    assert "zone-1 was replaced and votes again" in answer.stdout
    # Which of these are printed depends on when the command polls.
    told = ("Replacing zone-1", "Removing server", "Deleting the volume", "Adding server", "caught")
    assert any(each in answer.stderr for each in told)
    assert server.world.replaced == {"zone-1"}


async def test_replace_asks_to_keep_the_volume(run, server):
    await run("replace", "zone", "zone-1", "--keep-volume", "--no-wait", works=False)
    assert [task.spec.keep_volume for task in server.world.tasks()] == [True]


async def test_replace_does_not_wait_when_told_so(run, server):
    answer = await run("replace", "zone", "1", "--no-wait", "-o", "yaml", works=False)
    assert answer.exit_code == 0
    assert yaml.safe_load(answer.stdout)["spec"]["server"] == "zone-1"
    assert server.world.replaced == set()


async def test_without_an_operator_the_wait_ends_in_time(run, server, monkeypatch):
    monkeypatch.setattr(follow, "UNSEEN_SECONDS", 0.2)
    answer = await run("replace", "zone", "1", "--timeout", "1", works=False)
    assert answer.exit_code == 4
    assert "is it running?" in answer.stderr
    assert "timed out waiting; it continues" in answer.stderr
    assert "get onezonetask zone-replaceserver-" in answer.stderr


async def test_recover_shows_first_and_recovers_when_confirmed(run, server):
    world = server.world
    world.declare(**DELETED)
    await settle(world)
    world.lose_volume("zone-0")
    world.lose_volume("zone-2")
    world.step()
    answer = await run("recover", "zone")
    assert answer.exit_code == 0, answer.output
    first = "1. All servers are stopped. The zone is rebuilt from zone-1"
    assert answer.stdout.startswith(first)
    assert "add --confirm" in answer.stderr
    assert world.rebuilds == []
    answer = await run("recover", "zone", "--confirm")
    assert answer.exit_code == 0, answer.output
    assert "The zone was rebuilt from zone-1; all servers are back" in answer.stdout
    assert world.rebuilds == ["zone-1"]
    assert len(tasks(server)) == 1


async def test_recover_waits_for_the_servers_of_a_new_copy(run, server, monkeypatch):
    """A copy is Stalled, which the manual waits for, before its pods answer."""
    world = server.world = CopiedWorld()
    world.declare(replicas=3)
    await settle(world)
    world.become_copy({naming.KIND, "Secret", "PersistentVolumeClaim"})
    start_pods = world.step

    def step():
        if tasks(server) and next(passes) > 10:
            start_pods()

    passes = itertools.count()
    monkeypatch.setattr(world, "step", step)
    for _ in range(10):
        await world.run_pass()
    assert world.zone().is_closed_copy
    answer = await run("recover", "zone", "--confirm")
    assert answer.exit_code == 0, answer.output
    assert "Waiting for a server to answer" in answer.stderr
    assert (len(world.rebuilds), world.is_inactive) == (1, True)


async def test_recover_of_a_healthy_zone_does_nothing(run, server):
    answer = await run("recover", "zone", "--confirm")
    assert answer.exit_code == 1
    assert "The zone is Healthy. A quorum can be recovered only when" in answer.stderr
    assert server.world.rebuilds == []


async def test_restore_in_place(run, server):
    answer = await run("restore", "zone", "--location", LOCATION)
    assert answer.exit_code == 0, answer.output
    assert f"from {LOCATION}" in answer.stdout
    assert server.world.rebuilds == []
    answer = await run("restore", "zone", "--location", LOCATION, "--confirm")
    assert answer.exit_code == 0, answer.output
    assert server.world.rebuilds == ["zone-0"]


async def test_restore_prints_a_new_zone(run, server):
    answer = await run("restore", "zone", "--backup", "nightly", "--as", "copy", works=False)
    assert answer.exit_code == 0, answer.output
    printed = yaml.safe_load(answer.stdout)
    assert (printed["kind"], printed["metadata"]["name"]) == ("OneZone", "copy")
    assert printed["spec"]["bootstrap"] == {"restore": {"backupRef": {"name": "nightly"}}}
    assert printed["spec"]["replicas"] == 3
    assert server.written == []


@pytest.mark.parametrize(
    ("words", "target"),
    [
        (("--time", "2026-03-01T14:30:00Z"), {"time": "2026-03-01T14:30:00Z"}),
        (("--index", "7", "--history", "first"), {"index": 7, "history": "first"}),
        (("--latest",), {"latest": True}),
    ],
)
async def test_a_new_zone_starts_from_a_point_of_the_archive(run, server, words, target):
    server.world.declare(archive=STORAGE)
    answer = await run("restore", "zone", *words, "--as", "copy", works=False)
    assert answer.exit_code == 0, answer.output
    restore = yaml.safe_load(answer.stdout)["spec"]["bootstrap"]["restore"]
    assert restore["archive"] == {"zoneName": "zone", **target}


async def test_a_new_zone_can_stay_inactive(run):
    words = ("restore", "zone", "--backup", "nightly", "--inactive")
    assert (await run(*words, works=False)).exit_code == 2
    answer = await run(*words, "--as", "copy", works=False)
    assert yaml.safe_load(answer.stdout)["spec"]["bootstrap"]["restore"]["inactive"] is True


async def test_a_new_master_rolls_accounts_back_and_has_its_own_address(run, server):
    server.world.declare(federation={"address": "west:1", "nodePort": 32638, "ports": [443]})
    words = ("restore", "zone", "--backup", "nightly", "--roll-back-accounts")
    spec = yaml.safe_load((await run(*words, "--as", "copy", works=False)).stdout)["spec"]
    assert spec["bootstrap"]["restore"]["rollBackAccounts"] is True
    assert spec["federation"] == {"ports": [443]}


async def test_a_restored_copy_takes_nothing_from_its_zone(run, server):
    server.world.declare(
        endpoint={"type": "NodePort", "nodePort": 32633},
        backup={"schedule": "0 2 * * *", **STORAGE},
        paused=True,
    )
    answer = await run("restore", "zone", "--backup", "nightly", "--as", "copy", works=False)
    spec = yaml.safe_load(answer.stdout)["spec"]
    assert spec["endpoint"]["type"] == "NodePort"
    assert "nodePort" not in spec["endpoint"]
    assert spec["backup"]["suspend"]
    assert "paused" not in spec


async def test_restore_from_a_location_uses_the_zones_storage(run, server):
    words = ("restore", "zone", "--location", LOCATION, "--as", "copy")
    server.world.declare(backup=STORAGE)
    answer = await run(*words, works=False)
    restore = yaml.safe_load(answer.stdout)["spec"]["bootstrap"]["restore"]
    assert restore == {"location": LOCATION, **STORAGE}


@pytest.mark.parametrize("words", [[], ["--backup", "a", "--location", LOCATION]])
async def test_restore_needs_one_source(run, words):
    answer = await run("restore", "zone", *words, works=False)
    assert answer.exit_code == 2
    assert "give --backup or --location" in answer.stderr


async def test_a_zone_that_is_none_is_told(run, server):
    answer = await run("replace", "nope", "1", works=False)
    assert answer.exit_code == 3
    assert "there is no OneZone nope in namespace front" in answer.stderr
    assert server.written == []


async def test_who_may_not_write_tasks_is_told(run, server):
    server.forbidden = {naming.TASK_KIND}
    answer = await run("replace", "zone", "1", works=False)
    assert answer.exit_code == 3
    assert "onezonetasks is forbidden" in answer.stderr
    assert "try:   kubectl auth can-i --list" in answer.stderr


async def test_fence_and_unfence_change_the_spec_and_nothing_else(run, server):
    server.writable = {naming.KIND}
    before = dict(server.world.objects[(naming.KIND, "zone")]["spec"])
    for words, text, fenced in (
        (("fence", "zone", "2"), "zone-2 is fenced\n", ["zone-2"]),
        (("fence", "zone", "zone-1"), "zone-1 is not fenced yet\n", ["zone-1", "zone-2"]),
        (("fence", "zone", "1"), "zone-1 is not fenced yet\n", ["zone-1", "zone-2"]),
        (("unfence", "zone", "2"), "zone-2 is no longer fenced\n", ["zone-1"]),
        (("fence", "zone", "1"), "zone-1 is already fenced\n", ["zone-1"]),
        (("unfence", "zone", "2"), "zone-2 is not fenced\n", ["zone-1"]),
    ):
        answer = await run(*words, works=False)
        assert (answer.exit_code, answer.stdout) == (0, text), answer.output
        spec = server.world.objects[(naming.KIND, "zone")]["spec"]
        assert spec == {**before, "fencedServers": fenced}
        assert ("of 3 voters 2 must stay" in answer.stderr) == ("yet" in text)
    answer = await run("fence", "zone", "7", works=False)
    assert answer.exit_code == 3
    assert "zone zone has no server zone-7; it has: zone-0, zone-1, zone-2" in answer.stderr


async def _take(server, outcome):
    """Finish a backup with this outcome, as the operator would."""
    while True:
        for (kind, _), live in server.world.objects.items():
            if kind == naming.BACKUP_KIND and "status" not in live:
                live["status"] = {
                    "message": "Stored" if outcome == "True" else "the bucket is gone",
                    "conditions": [
                        {
                            "type": "Succeeded",
                            "status": outcome,
                            "reason": "Done",
                            "lastTransitionTime": "2026-01-01T00:00:00Z",
                        }
                    ],
                }
        await asyncio.sleep(0.01)


@pytest.mark.parametrize(("outcome", "code"), [("True", 0), ("False", 1)])
async def test_backup_asks_for_one_and_tells_what_becomes_of_it(run, server, outcome, code):
    server.world.declare(backup=STORAGE)
    server.writable = {naming.BACKUP_KIND}
    taking = asyncio.create_task(_take(server, outcome))
    answer = await run("backup", "zone", "--no-verify", works=False)
    taking.cancel()
    assert answer.exit_code == code, answer.output
    assert ("Stored\n" if code == 0 else "") == answer.stdout
    assert ("error: the bucket is gone" in answer.stderr) == (code == 1)
    (made,) = [live for (kind, _), live in server.world.objects.items() if "Backup" in kind]
    assert made["spec"] == {"zoneRef": {"name": "zone"}, "verify": False}


async def completed(server, monkeypatch, capsys, *words):
    """What Tab offers after these words; the last one is typed in part."""
    command, *rest = words
    login = ["--kubeconfig", str(server.kubeconfig)]
    monkeypatch.setattr("sys.argv", ["kubectl_complete-onezone", command, *login, *rest])
    await asyncio.to_thread(plugin.complete)
    *offered, last = capsys.readouterr().out.splitlines()
    assert last == ":4"
    return offered


async def test_tab_completes_zones_and_servers(server, monkeypatch, capsys):
    assert await completed(server, monkeypatch, capsys, "replace", "z") == ["zone\tHealthy"]
    assert await completed(server, monkeypatch, capsys, "replace", "zone", "zone-") == [
        "zone-0\tleader",
        "zone-1\tfollower",
        "zone-2\tfollower",
    ]
    assert await completed(server, monkeypatch, capsys, "promote", "nope", "") == []
    await server.stop()
    assert await completed(server, monkeypatch, capsys, "replace", "") == []
    server.kubeconfig = await server.start(0, server.kubeconfig.parent)


def ssh_files(server):
    return secret_data(server.world.objects["Secret", "zone-ssh"])


async def test_ssh_key_prints_the_public_part_of_the_servers_key(server, run):
    answer = await run("ssh-key", "zone", works=False)
    private = serialization.load_ssh_private_key(ssh_files(server)["id_ed25519"], None)
    assert serialization.load_ssh_public_key(answer.stdout_bytes) == private.public_key()
    server.forbidden = {"Secret"}
    assert "you may not read Secret zone-ssh" in (await run("ssh-key", "zone", works=False)).stderr


async def test_host_keys_are_added_replaced_and_removed_without_a_restart(server, run, tmp_path):
    def pods():
        return [server.world.objects["Pod", f"zone-{each}"]["metadata"] for each in range(3)]

    async def known_after(scanned, *more):
        (tmp_path / "scan").write_text(scanned)
        assert (await run("known-hosts", "zone", "--add", "scan", *more)).exit_code == 0
        await settle(server.world)
        return (await run("known-hosts", "zone", works=False)).stdout

    server.writable = {"Secret", "Pod"}
    key, uids = ssh_files(server)["id_ed25519"], [pod["uid"] for pod in pods()]
    first = "@revoked a ssh-rsa AAAA0\na,10.0.0.1 ssh-rsa AAAA1\nb ssh-ed25519 AAAA2\n"
    assert await known_after(f"# a:22 SSH-2.0\n{first}") == first
    assert await known_after("a ssh-ed25519 AAAA3", "--remove", "b") == (
        "@revoked a ssh-rsa AAAA0\n10.0.0.1 ssh-rsa AAAA1\na ssh-ed25519 AAAA3\n"
    )
    version = server.world.objects["Secret", "zone-ssh"]["metadata"]["resourceVersion"]
    assert {pod["annotations"][naming.SSH_VERSION_ANNOTATION] for pod in pods()} == {version}
    assert (ssh_files(server)["id_ed25519"], [pod["uid"] for pod in pods()]) == (key, uids)


async def test_what_is_no_host_key_changes_nothing(server, run, tmp_path):
    for content in ssh_files(server).values():  # a private key, a key without a host, nothing
        (tmp_path / "scan").write_bytes(content)
        answer = await run("known-hosts", "zone", "--add", "scan", works=False)
        assert (answer.exit_code, "ssh-keyscan" in answer.stderr) == (2, True)
    answer = await run("known-hosts", "zone", "--remove", "typo", works=False)
    assert "no key of typo is known" in answer.stderr
    assert not server.written
