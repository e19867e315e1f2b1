"""What the audit trail records, and who may see it."""

import json
import time
import xmlrpc.client
from dataclasses import replace

import aiohttp
import pytest

from lab.processes import free_ports
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.api.logins.tickets import Holder
from oned.api.server import ApiServer
from oned.config.audit import AuditSettings
from oned.config.settings import OneGateSettings
from oned.controller import scheduled_actions
from oned.model.accounts import users
from oned.model.audit import describing
from oned.model.calls.registry import Type
from oned.model.pools.encryption import AttributeCipher
from oned.resources.vms.model import Vm
from oned.resources.zone import audit
from tests.oned.api.audit_trail import ADMIN, ANN, BOB, Trail, logged, named, trail  # noqa: F401

# ruff: noqa: F811  # fixtures

VM = "CPU=1 MEMORY=64"


@pytest.fixture
async def server(database, config, tmp_path):
    (tmp_path / "one_key").write_text("k" * 64)
    (port,) = free_ports(1)
    config = replace(config, onegate=OneGateSettings(f"http://127.0.0.1:{port}", port=port))
    api = ApiServer(database, config, keys=[tmp_path / "one_key"])
    await api.start()
    yield api
    await api.stop()


def as_service(database, name):
    stored = users.by_name(database, "serveradmin").password
    token = seal_cipher_token(stored, f"serveradmin:{name}", int(time.time()) + 600)
    return f"serveradmin:{name}:{token}"


async def test_a_change_and_its_record_are_one_entry(trail, database):
    before, started = database.applied, time.gmtime()
    await trail.call("user.addgroup", 2, 0)
    record = await trail.last()
    assert database.applied == before + 1
    assert record.pop("time") >= time.strftime("%Y-%m-%dT%H:%M:%SZ", started)
    ann = {"type": "user", "id": 2, "name": "ann"}
    group = {"type": "group", "id": 0, "name": "oneadmin"}
    assert record == {
        "id": 3,
        "user": "oneadmin",
        "uid": 0,
        "gid": 0,
        "service": "",
        "via": "api",
        "address": "127.0.0.1",
        "call": "one.user.addgroup",
        "outcome": "success",
        "objects": [ann | {"owner": 2}, group | {"owner": -1}],
        "changes": [
            ann | {"values": {"groups": {"added": [group]}}},
            group | {"values": {"users": {"added": [ann]}}},
        ],
        "parameters": {"group_id": 0},
    }


async def test_new_and_deleted_objects_are_named(trail):
    rule = await trail.call("acl.addrule", "100000002", "1400000000", "7")
    template = await trail.call("template.allocate", f"NAME=t {VM}", who=ANN)
    vm = await trail.call("template.instantiate", template, "web", True, who=ANN)
    await trail.call("template.delete", template)
    added, _, instantiated, deleted = await trail.read(after="2")
    assert (named(added), added["parameters"]["rights"]) == ([("acl", rule, -1)], "7")
    assert named(instantiated) == [("template", template, 2), ("vm", vm, 2)]
    assert named(deleted) == [("template", template, 2)]


async def test_each_call_of_a_multicall_has_its_record(trail):
    calls = [
        {"methodName": "one.group.allocate", "params": [who, "shop"]} for who in (ANN, ADMIN, "x:y")
    ]
    await trail.post("system.multicall", calls)
    assert [(it["user"], it["call"], it.get("error")) for it in await trail.read(after="2")] == [
        ("oneadmin", "one.group.allocate", None),
        ("ann", "one.group.allocate", "AUTHORIZATION"),
        ("", "login", "AUTHENTICATION"),
    ]


async def test_the_service_and_the_way_in_are_named(trail, database):
    ticket = trail.services.tickets.issue(Holder(users.by_name(database, "ann"), None), 60)
    for who in (as_service(database, "ann"), str(ticket)):
        await trail.call("document.allocate", "NAME=d", 100, who=who)
    template = await trail.call("template.allocate", f"NAME=t {VM}", who=ANN)
    flow = as_service(database, "serveradmin")
    await trail.call("template.instantiate", template, "web", True, "SERVICE_ID=0", who=flow)
    assert [(it["service"], it["via"], it["address"]) for it in await trail.read(2)] == [
        ("serveradmin", "api", "127.0.0.1"),
        ("", "console", "127.0.0.1"),
        ("", "api", "127.0.0.1"),
        ("serveradmin", "api", "127.0.0.1"),
    ]


async def test_a_guest_acts_as_its_owner(trail, database):
    oid = await trail.call("vm.allocate", f"{VM} CONTEXT=[TOKEN=true]", True, who=ANN)
    key = users.by_name(database, "ann").template.get("TOKEN_PASSWORD")
    token = AttributeCipher(key).seal(f"{oid}:{Vm.load(database, oid).stime}")
    url = trail.services.config.onegate.endpoint + "/vm"
    for data, given in (("READY=YES", token), ("CPU_COST=0", token), ("A=1", "wrong")):
        headers = {"X-ONEGATE-VMID": str(oid), "X-ONEGATE-TOKEN": given}
        async with aiohttp.request("PUT", url, data=data, headers=headers):
            pass
    found = await trail.read(after="3")
    assert {(it["via"], it["address"]) for it in found} == {("onegate", "127.0.0.1")}
    assert [(it["user"], it["call"], named(it), it.get("error")) for it in found] == [
        ("ann", "one.vm.update", [("vm", oid, 2)], None),
        ("ann", "onegate", [("vm", oid, 2)], "AUTHORIZATION"),
        ("", "login", [], "AUTHENTICATION"),
    ]


@pytest.mark.parametrize(("action", "error"), [("release", None), ("snapshot-create", "ACTION")])
async def test_a_scheduled_action_is_its_users_call(trail, action, error):
    schedule = f"SCHED_ACTION=[ACTION={action}, TIME={int(time.time()) + 100}]"
    oid = await trail.call("vm.allocate", f"{VM} {schedule}", True, who=ANN)

    def later(call):
        call.now += 200
        scheduled_actions.run_due(call, oid)

    for _ in range(2):
        await trail.server.changes.decide(later)
    (record,) = await trail.read(after="3")
    assert (record["user"], record["via"], record.get("error")) == ("ann", "schedule", error)
    assert named(record) == [("vm", oid, 2)]
    assert action.replace("-", "") in f"{record['call']} {record['parameters']}"


async def test_refusals_and_failed_logins(trail, database):
    oid = await trail.call("document.allocate", "NAME=d", 1, who=ANN)
    before = database.applied
    for call in (("document.delete", oid), ("document.info", oid), ("document.info", 99)):
        await trail.call(*call, who=BOB, succeeds=False)
    with pytest.raises(xmlrpc.client.Fault):
        await trail.call("document.rename", "no ID", who=BOB)
    for who in ("ann:guess", "my-password-by-mistake:ann"):
        await trail.call("system.version", who=who, succeeds=False)
    assert database.applied == before
    found = await trail.read(after="3")
    assert [(it["user"], it["call"], named(it), it["error"]) for it in found] == [
        ("bob", "one.document.delete", [("document", oid, 2)], "AUTHORIZATION"),
        ("bob", "one.document.info", [("document", oid, 2)], "AUTHORIZATION"),
        ("bob", "one.document.rename", [], "RPC_API"),
        ("ann", "login", [("user", 2, 2)], "AUTHENTICATION"),
        ("", "login", [], "AUTHENTICATION"),
    ]
    assert "mistake" not in json.dumps(found)


async def test_only_reads_that_show_a_secret_are_recorded(trail):
    plain = await trail.call("vm.allocate", VM, True)
    sealed = await trail.call("vm.allocate", f"{VM} CONTEXT=[PASSWORD=hidden]", True)
    await trail.call("user.login", "ann", "", 60, -1, who=ANN)
    for call in (("vm.info", plain, True), ("vm.info", sealed), ("user.info", 0), ("acl.info",)):
        await trail.call(*call)
    await trail.call("user.info", -1, who=ANN)
    assert await trail.read(after="5") == []
    secrets = [("vm.info", sealed, True), ("user.info", 2), ("userpool.info",)]
    secrets += [("serveradmin.info",), ("zone.bodies", "user", 0, 9)]
    for call in secrets:
        await trail.call(*call)
    assert [it["call"] for it in await trail.read(after="5")] == [f"one.{it[0]}" for it in secrets]


async def test_refusals_on_the_other_paths(trail):
    oid = await trail.call("vm.allocate", VM, True, who=ANN)
    after = str((await trail.last())["id"])
    headers = {"Authorization": aiohttp.encode_basic_auth(*BOB.split(":"))}
    async with aiohttp.ClientSession(headers=headers) as http:
        await http.get(f"{trail.url}/backup")
        await http.put(f"{trail.url}/upload/7", data=b"x")
        with pytest.raises(aiohttp.WSServerHandshakeError):
            await http.ws_connect(f"{trail.url}/tunnel/vm/{oid}/vnc")
    assert [(it["call"], named(it), it["error"]) for it in await trail.read(3, after=after)] == [
        ("backup", [], "AUTHORIZATION"),
        ("image.upload", [("image", 7, -1)], "NO_EXISTS"),
        ("vm.tunnel", [("vm", oid, 2)], "AUTHORIZATION"),
    ]


async def test_no_method_puts_a_secret_into_a_record(trail, logged):
    registry, secret = trail.server.internals.registry, "NAME=n KEY=hush-hush"
    others = {Type.INT: 99, Type.LONG: 99, Type.BOOLEAN: False, Type.INTEGERS: []}
    methods = [registry.get(it) for it in registry.names() if it.startswith("one.")]
    methods = [it for it in methods if it.writes and Type.STRING in {p.type for p in it.parameters}]
    for method in methods:
        texts = [it.name in describing.PLAIN_TEXTS and not it.secret for it in method.parameters]
        values = [
            others.get(it.type, "plain" if is_plain and not it.is_template else secret)
            for it, is_plain in zip(method.parameters, texts, strict=True)
        ]
        trail.services.audit._rates.advance(trail.services.audit._rates._ends)
        await trail.post(method.name, ADMIN, *values)
    token = await trail.call("user.login", "ann", "", 60, -1, who=ANN)
    found = await trail.read()
    assert {it["call"] for it in found} >= {it.name for it in methods}
    for hidden in ("hush", token, "ann-password", "opennebula"):
        assert hidden not in json.dumps([found, logged()])


async def test_a_users_text_stays_text(trail, logged, typed):
    name = '"}\n{"user":"oneadmin"}\u2028\x7f\x9b,vm 0 3,' + "x" * 5000
    await trail.call("group.allocate", name, who=ANN, succeeds=False)
    await trail.auditor.store_notes()
    line = (await typed("onezone", "audit", "--by", "ann"))[1].removesuffix("\n")
    assert line.isascii()
    assert line.isprintable()
    for record in (json.loads(line), *logged()):
        assert record["parameters"]["name"] == name[: describing.TEXT_MAX]
    assert await trail.read(-1, "vm", 0) == []


async def test_a_tenant_sees_only_what_concerns_their_own(trail):
    own = await trail.call("document.allocate", "NAME=a", 1, who=ANN)
    other = await trail.call("document.allocate", "NAME=b", 1, who=BOB)
    await trail.call("document.clone", own, "bobs-plan", who=BOB, succeeds=False)
    await trail.call("document.delete", other, who=ANN, succeeds=False)
    await trail.call("system.version", who="ann:guess", succeeds=False)
    await trail.auditor.store_notes()
    await trail.call("document.chown", own, 3, -1)
    await trail.call("document.rename", own, "no longer hers", who=BOB)
    found = await trail.read(who=ANN)
    assert [(it["user"], it["address"], it["call"], named(it)) for it in found] == [
        ("oneadmin", "", "one.user.allocate", [("user", 2, 2)]),
        ("ann", "127.0.0.1", "one.document.allocate", [("document", own, 2)]),
        ("bob", "", "one.document.clone", [("document", own, 2)]),
        ("ann", "127.0.0.1", "one.document.delete", [("document", other, None)]),
        ("ann", "", "login", [("user", 2, 2)]),
        ("oneadmin", "", "one.document.chown", [("document", own, 2)]),
    ]
    assert "bobs-plan" not in json.dumps(found)
    assert await trail.read(-1, "user", 3, who=ANN) == []
    token = await trail.call("user.login", "ann", "", 60, 1, who=ANN)
    assert "token for one group" in await trail.call(
        "zone.audit", who=f"ann:{token}", succeeds=False
    )


async def test_the_command_filters_and_pages(trail, typed, monkeypatch):
    monkeypatch.setattr(audit, "PAGE_RECORDS", 2)
    monkeypatch.setattr(audit, "SEARCHED_RECORDS", 3)
    for who in (ANN, BOB) * 6:
        await trail.call("document.allocate", "NAME=d", 1, who=who)

    async def ids(*options):
        code, output, errors = await typed("onezone", "audit", *options)
        assert (code, errors) == (0, "")
        return [json.loads(line)["id"] for line in output.splitlines()]

    assert await ids() == await ids("--since", "1h", "--until", "2999-01-01") == [*range(1, 15)]
    assert await ids("--by", "bob") == [*range(4, 15, 2)]
    assert await ids("--object", "document:1") == [4]
    assert await ids("--object", "user") == [1, 2]
    assert await ids("--by", "2", "--after", "5", "--limit", "3") == [7, 9, 11]
    assert await ids("--until", "1h") == await ids("--since", "2999-01-01T00:00Z") == []
    for options, cause in ((("--object", "cat"), "one of acl"), (("--since", "noon"), "an age")):
        assert cause in (await typed("onezone", "audit", *options))[2]
    assert "must be a number" in await trail.call("zone.audit", "-1", succeeds=False)


async def test_it_can_be_turned_off(database, config, logged):
    server = ApiServer(database, replace(config, audit=AuditSettings(enabled=False)))
    await server.start()
    try:
        trail = Trail(server)
        await trail.add_users()
        await trail.call("group.allocate", "shop", who=ANN, succeeds=False)
        assert {record["call"] for record in await trail.read() + logged()} == {"audit.off"}
    finally:
        await server.stop()


async def test_a_string_above_its_limit_is_refused_and_recorded(trail):
    error = await trail.call("group.allocate", "x" * 10_000, who=ANN, succeeds=False)
    assert "name, has 8192 characters at most" in error
    record = await trail.last()
    assert (record["call"], record["outcome"]) == ("one.group.allocate", "refused")
