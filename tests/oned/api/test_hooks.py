"""Hooks through the API, with real commands. The test starts the leader's runner itself."""

import asyncio
from base64 import b64decode, b64encode
from dataclasses import replace

import pyone
import pytest
from lxml import etree

from oned.config import parse_config
from oned.config.settings import HookSettings
from oned.controller import hook_runner
from oned.controller.drivers.hook_executor import HookExecutor
from oned.controller.tasks import Tasks
from oned.model.access.acl import ALL, ObjectType
from oned.model.pools.encryption import AttributeCipher
from oned.resources.hooks import queue, scripts
from oned.resources.hooks.model import Hook
from oned.resources.hooks.queue import QUEUE, Job
from oned.resources.problems import hooks as hook_problems
from oned.transactions import outbox
from oned.transactions.streams import NoStreams
from oned.transactions.vault import Vault

ON_VERSION = "TYPE=api\nCALL=one.system.version\n"
VM = "CPU=1\nMEMORY=64\n"


@pytest.fixture
def run(server, tmp_path, monkeypatch):
    """Run all queued jobs, as a new leader does."""
    monkeypatch.setattr(hook_runner, "HEAD_START_SECONDS", 0)

    async def drain():
        tasks, executor = Tasks(), HookExecutor(tmp_path, NoStreams(), tmp_path)
        hook_runner.HookRunner(server.changes, tasks, executor.execute).load()
        await asyncio.wait_for(tasks.ended(), 60)

    return drain


async def on_call(one, method):
    text = f"NAME={method}\nTYPE=api\nCALL={method}\nCOMMAND=/bin/true\nARGUMENTS=$API"
    return await one("hook.allocate", text)


async def on_state(one, condition):
    text = f"NAME=h\nTYPE=state\nCOMMAND=/bin/true\nARGUMENTS=$TEMPLATE\n{condition}"
    return await one("hook.allocate", text.replace(" ", "\n"))


def queued(database):
    jobs = [Job.parse(each.body) for each in QUEUE.find(database)]
    return [etree.fromstring(b64decode(each.arguments)) for each in jobs]


async def records(one, hook=0):
    return (await one("hook.info", hook)).HOOKLOG.HOOK_EXECUTION_RECORD


async def test_events_are_in_the_entry_of_their_cause(one, database):
    await on_state(one, "RESOURCE=vm ON=CUSTOM STATE=hold LCM_STATE=LCM_INIT")
    await on_call(one, "one.vm.action")
    await one("vm.allocate", VM, False)
    before = database.applied
    await one("vm.action", "hold", 0)
    assert database.applied == before + 1
    await one("vm.rename", 0, "same state")
    vm, info = queued(database)
    assert [vm.findtext(name) for name in ("ID", "STATE", "PREV_STATE")] == ["0", "2", "1"]
    assert info.xpath("//VALUE/text()") == ["****", "hold", "0", "true", "0", "0"]


@pytest.mark.parametrize(
    ("condition", "root", "state"),
    [
        ("RESOURCE=HOST STATE=DISABLED", "HOST", "4"),
        ("RESOURCE=NET STATE=READY", "VNET", "1"),
        ("RESOURCE=NET STATE=DONE", "VNET", "4"),
        ("RESOURCE=IMAGE STATE=LOCKED", "IMAGE", "4"),
        ("RESOURCE=VM ON=DONE", "VM", "6"),
    ],
)
async def test_each_resource_has_state_events(one, database, condition, root, state):
    await on_state(one, condition)
    await one("host.status", await one("host.allocate", "node", "dummy", "dummy", -1), 1)
    network = "NAME=a\nVN_MAD=bridge\nAR=[TYPE=IP4,IP=192.0.2.1,SIZE=4]"
    await one("vn.delete", await one("vn.allocate", network, -1))
    await one("datastore.update", 1, "DS_MAD=dummy", 1)
    await one("image.allocate", "NAME=a\nSIZE=1", 1, True)
    await one("vm.action", "terminate", await one("vm.allocate", VM, True))
    assert [(each.tag, each.findtext("STATE")) for each in queued(database)] == [(root, state)]


async def test_api_events_have_the_object_and_the_failure(one, database):
    await on_call(one, "one.cluster.allocate")
    await on_call(one, "one.cluster.delete")
    await one("cluster.delete", await one("cluster.allocate", "rack"))
    with pytest.raises(pyone.OneNoExistsException):
        await one("cluster.delete", 100)
    found = [(it.findtext("RESULT"), it.findtext("EXTRA/CLUSTER/NAME")) for it in queued(database)]
    assert found == [("1", "rack"), ("1", "rack"), ("0", None)]


async def test_events_have_no_secrets(one, server, database, tmp_path):
    (tmp_path / "key").write_text("0" * 64)
    server.changes.services.vault = Vault([tmp_path / "key"])
    await on_state(one, "RESOURCE=VM STATE=HOLD")
    for method in ("vm.allocate", "user.allocate", "user.login", "image.allocate"):
        await on_call(one, f"one.{method}")
    await one("vm.allocate", VM + "context=[password=hunter2]", True)
    with pytest.raises(pyone.OneException):
        await one("vm.allocate", VM + "CONTEXT=[PASSWORD=hunter2", True)
    with pytest.raises(pyone.OneException):
        await one("image.allocate", 'PATH="http://a:hunter2@127.0.0.1/a?key=hunter2"', 99, True)
    user = await one("user.info", await one("user.allocate", "alice", "hunter2-word", "core", []))
    token = await one("user.login", "oneadmin", "", 60, -1)
    events = [etree.tostring(each).decode() for each in queued(database)]
    assert len(events) == 6
    for secret in ("hunter2-word", "opennebula", token, user.PASSWORD):
        assert secret not in "".join(events)


async def test_events_have_no_second_factor(one, database):
    uid = await one("user.allocate", "alice", "a-secret", "core", [])
    for method in ("update", "delete"):
        await on_call(one, f"one.user.{method}")
    await one("user.update", uid, "fireedge=[two_factor_auth_secret=MFRGGZDFMZTWQ2LK]", 1)
    await one("user.delete", uid)
    updated, deleted = (etree.tostring(each).decode() for each in queued(database))
    assert "TWO_FACTOR_AUTH_SECRET" in deleted
    assert "MFRGGZDFMZTWQ2LK" not in updated + deleted


async def test_the_log_keeps_the_latest_results(one, run, database, typed):
    command = '/bin/cat; echo \\"$ONE_EVENT_ID\\" >/dev/stderr; exit 3'
    text = f'NAME=h\n{ON_VERSION}COMMAND="{command}"\nARGUMENTS="a <b"\nARGUMENTS_STDIN=yes'
    await one("hook.allocate", text)
    for _ in range(21):
        await one("system.version")
    await run()
    assert (await typed("onehook", "retry", "h", 20))[0] == 0
    await run()
    log = await records(one)
    assert [each.EXECUTION_ID for each in log] == list(range(2, 22))
    assert [each.RETRY for each in log[-2:]] == [None, "yes"]
    shown = (await typed("onehook", "show", "h", "-e", 21))[1]
    assert "EXIT CODE         : 3" in shown
    assert shown.endswith("EXECUTION STDOUT\na <b\n\nEXECUTION STDERR\n22\n")
    for words, count in (
        ("show h", 20),
        ("log --error --since 09/19/19", 20),
        ("log --success", 0),
        ("log --until 09/19/19", 0),
        ("log --hook-id 7", 0),
    ):
        code, output, _ = await typed("onehook", *words.split())
        assert (code, output.count("ERROR")) == (0, count)
    assert (await typed("onehook", "list"))[1].split()[3:] == ["0", "h", "api"]
    assert "has no execution 0" in (await typed("onehook", "retry", "h", 0))[2]

    await one("system.version")
    await one("hook.delete", 0)
    await run()
    assert not database.rows("SELECT hook FROM hook_log UNION SELECT hook FROM hook_queue")


@pytest.mark.parametrize(
    ("text", "code", "error"),
    [
        ('COMMAND="/bin/sleep 100"\nTIMEOUT=1', "255", b"TIMEOUT of 1 s"),
        ("COMMAND=missing.sh", "127", b"missing.sh"),
        ('COMMAND="/usr/bin/seq 100000 >&2"', "0", b"\n100000\n"),
        ("COMMAND=/bin/true\nARGUMENTS=$API", "255", b"too large"),
    ],
)
async def test_commands_have_limits(one, run, monkeypatch, *, text, code, error):
    monkeypatch.setattr(queue, "ARGUMENTS_MAX", 10)
    await one("hook.allocate", f"NAME=h\n{ON_VERSION}{text}")
    await one("system.version")
    await run()
    (result,) = [each.EXECUTION_RESULT for each in await records(one)]
    assert code == result.CODE
    assert error in b64decode(result.STDERR)[: 16 * 1024]


async def test_a_full_queue_drops_events_and_lets_calls_pass(one, server, database):
    hook = await on_call(one, "one.cluster.allocate")
    server.changes.outbox.backlog[hook] = outbox.BACKLOG_MAX
    assert await one("cluster.allocate", "rack") == 100
    assert not queued(database)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("TYPE=cron", "No TYPE or invalid one"),
        ("TYPE=api CALL=one.vm.info", "is not supported: one.vm.info"),
        ("TYPE=api CALL=one.vm.fly", "does not exist"),
        ("TYPE=api CALL=one.vm.action REMOTE=yes", "REMOTE needs"),
        ("TYPE=api CALL=one.vm.action TIMEOUT=soon", "TIMEOUT must be"),
        ("TYPE=api CALL=one.vm.action ARGUMENT=a", "Did you mean ARGUMENTS"),
        ("TYPE=state", "RESOURCE attribute is required"),
        ("TYPE=state RESOURCE=VM STATE=ACTIVE", "LCM_STATE must be"),
        ("TYPE=state RESOURCE=VM STATE=DONE LCM_STATE=RUNNING", "must be LCM_INIT"),
        ("TYPE=state RESOURCE=HOST STATE=READY", "STATE must be one of INIT"),
    ],
)
async def test_bad_hooks_are_refused(one, database, text, message):
    with pytest.raises(pyone.OneException, match=message):
        await one("hook.allocate", f"NAME=h COMMAND=a {text}".replace(" ", "\n"))
    assert database.applied == 0


async def test_an_update_changes_the_trigger(one, database):
    await on_state(one, "RESOURCE=VM ON=RUNNING")
    await one("hook.update", 0, "ON=DONE", 1)
    with pytest.raises(pyone.OneException, match="cannot change"):
        await one("hook.update", 0, ON_VERSION, 1)
    await one("vm.action", "terminate", await one("vm.allocate", VM, True))
    assert len(queued(database)) == 1


async def test_no_rule_opens_hooks_to_a_user(one, as_user):
    await on_state(one, "RESOURCE=VM ON=RUNNING")
    await one("user.allocate", "alice", "a-secret", "core", [])
    with pytest.raises(pyone.OneException, match=r"wrong \[resource\] type"):
        await one("acl.addrule", f"{ALL:x}", f"{int(ObjectType.HOOK | ObjectType.VM) | ALL:x}", "f")
    alice = as_user("alice:a-secret")
    assert not (await alice("hookpool.info")).HOOK
    with pytest.raises(pyone.OneAuthorizationException):
        await on_call(alice, "one.vm.action")


async def test_a_pod_runs_only_scripts(one, server, run, tmp_path):
    await on_call(one, "one.system.version")  # as restored from a zone on bare metal
    services = server.changes.services
    services.config = replace(services.config, leader_hook=HookSettings("kubernetes"))
    for command in ("/bin/true", "../true", "say;true"):
        with pytest.raises(pyone.OneException, match="ConfigMap"):
            await one("hook.allocate", f'NAME=h\n{ON_VERSION}COMMAND="{command}"')
    (tmp_path / "say").symlink_to("/bin/echo")
    await one("hook.allocate", f'NAME=h\n{ON_VERSION}COMMAND="say a;"\nARGUMENTS="$(true)"')
    await one("system.version")
    await run()
    assert b"ConfigMap" in b64decode((await records(one, 0))[0].EXECUTION_RESULT.STDERR)
    assert b64decode((await records(one, 1))[0].EXECUTION_RESULT.STDOUT) == b"a; $(true)\n"


@pytest.mark.parametrize(
    ("arguments", "options", "slips"),
    [
        ("-p 2201 -l 2102 -b ::1 --hwm=5", ("::1", 2201, 5), 0),
        ("-b 0.0.0.0 -p many", ("127.0.0.1", 2101, 1000), 1),
    ],
)
def test_the_event_port_is_configured_as_in_opennebula(arguments, options, slips):
    config = parse_config(f'HM_MAD = [ EXECUTABLE = "one_hm", ARGUMENTS = "{arguments}" ]')
    assert (config.events.options, len(config.slips)) == (options, slips)


@pytest.fixture
def key(server):
    """Give the server a one_key."""
    server.changes.services.observed.key_file = lambda: AttributeCipher(b"k" * 32)


async def store(one, name, text):
    await one("hook.setscript", name, b64encode(text.encode()).decode())


@pytest.mark.usefixtures("key")
async def test_a_stored_script_runs_in_place_of_a_file(one, run, typed, tmp_path, database):
    async def output():
        await one("group.allocate", f"g{database.applied}")
        await run()
        return b64decode((await records(one))[-1].EXECUTION_RESULT.STDOUT)

    script = tmp_path / "tell.sh"
    script.write_text("#!/bin/sh\necho stored $1\n")
    assert (await typed("onehook", "script-add", script))[0] == 0
    assert "tell.sh" in (await typed("onehook", "script-list"))[1]
    assert (
        b64encode(script.read_bytes()).decode() not in scripts.ROWS.get(database, "tell.sh").sealed
    )
    script.write_text("#!/bin/sh\necho file\n")
    script.chmod(0o755)
    await one("hook.allocate", 'NAME=h TYPE=api CALL=one.group.allocate COMMAND="./tell.sh a"')
    assert await output() == b"stored a\n"
    assert not list(tmp_path.glob(".hook-*"))
    await store(one, "tell.sh", "echo newer")
    assert await output() == b"newer\n"
    assert (await typed("onehook", "script-delete", "tell.sh"))[0] != 0
    assert await output() == b"newer\n"
    await one("hook.update", 0, "COMMAND=/bin/true", 1)
    assert (await typed("onehook", "script-delete", "tell.sh"))[0] == 0
    await one("hook.update", 0, "COMMAND=tell.sh", 1)
    assert await output() == b"file\n"


@pytest.mark.usefixtures("key")
async def test_a_script_is_kept_while_any_hook_uses_it(one, database):
    await store(one, "a", "true")
    call = "TYPE=api CALL=one.group.allocate"
    await one("hook.allocate", f'NAME=local {call} COMMAND="./a now"')
    await one("hook.allocate", "NAME=remote TYPE=state RESOURCE=VM ON=DONE REMOTE=YES COMMAND=a")
    await one("hook.allocate", f'NAME=other {call} COMMAND="a.sh a"')
    for oid, users in enumerate(("hooks 0, 1", "hook 1")):
        with pytest.raises(pyone.OneActionException, match=rf"used by {users}\."):
            await one("hook.delscript", "a")
        await one("hook.delete", oid)
    await one("hook.delscript", "a")
    assert scripts.ROWS.keys(database) == []


@pytest.mark.parametrize(
    ("name", "text", "error"),
    [
        ("../a", "true", "name has up to"),
        ("a", "", "1 byte to 128 KiB"),
        ("a", "#" * (scripts.SIZE_MAX + 1), "1 byte to 128 KiB"),
    ],
    ids=["path", "empty", "large"],
)
async def test_an_unusable_script_is_refused(one, database, name, text, error):
    with pytest.raises(pyone.OneActionException, match=error):
        await store(one, name, text)
    assert database.applied == 0


@pytest.mark.usefixtures("key")
@pytest.mark.parametrize(
    ("saved", "stored"),
    [
        ("\ufeff#!/bin/sh\r\ntrue\r\n", "#!/bin/sh\ntrue\n"),
        ("\ufeff#!/bin/sh\ntrue\n", "#!/bin/sh\ntrue\n"),
        ("#!/bin/sh\necho 'a\r\n'\n", "#!/bin/sh\necho 'a\r\n'\n"),
    ],
    ids=["windows", "mark", "deliberate"],
)
async def test_a_script_saved_on_windows_is_stored_like_a_clean_one(one, database, saved, stored):
    await store(one, "a", saved)
    assert scripts.ROWS.get(database, "a").size == len(stored)


@pytest.mark.usefixtures("key")
async def test_only_administrators_handle_scripts(one, as_user):
    await one("user.allocate", "alice", "a-secret", "core")
    await store(one, "a", "true")
    for call in (("setscript", "a", "dHJ1ZQ=="), ("delscript", "a"), ("scripts",)):
        with pytest.raises(pyone.OneAuthorizationException):
            await as_user("alice:a-secret")(f"hook.{call[0]}", *call[1:])


@pytest.mark.usefixtures("key")
async def test_a_pod_neither_stores_nor_runs_a_stored_script(one, server):
    await store(one, "a", "true")
    pod = parse_config('RAFT_LEADER_HOOK = [ COMMAND = "kubernetes" ]')
    services = server.changes.services
    assert server.changes.read(scripts.content, "a") == b"true"
    services.config = replace(services.config, leader_hook=pod.leader_hook)
    assert server.changes.read(scripts.content, "a") is None
    with pytest.raises(pyone.OneActionException, match="ConfigMap"):
        await store(one, "a", "false")


@pytest.mark.usefixtures("key")
async def test_a_hook_is_a_problem_from_a_failure_until_a_success(one, run, server, database):
    def failing():
        body = Hook.load(database, 0).body()
        return server.changes.read(
            lambda call: [it.cause for it in hook_problems.of_hook(call, body)]
        )

    await store(one, "a", "exit 3")
    await one("hook.allocate", "NAME=h TYPE=api CALL=one.group.allocate COMMAND=a")
    assert failing() == []
    await one("group.allocate", "g")
    await run()
    assert failing() == ["Exit code 3: see `onehook show 0 -e 0`."]
    await store(one, "a", "true")
    await one("hook.retry", 0, 0)
    await run()
    assert failing() == []
