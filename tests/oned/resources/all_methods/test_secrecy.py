"""No reading method shows a secret to a user with only USE, or a VM's past to its later owner."""

import json
from contextlib import closing
from itertools import product

import pytest
from lxml import etree

from oned.api import listings
from oned.model.access.acl import ALL, INDIVIDUAL, NEVER_NAMED, ObjectType
from oned.model.access.callers import Caller
from oned.model.calls.failures import Code, Failure
from oned.model.calls.registry import Type
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.lists import Listing, Stream
from oned.resources.hooks import log
from oned.resources.vms.guest import guest_commands
from oned.resources.vms.guest.guest_commands import RUNNING
from tests.oned.resources.support import every_method
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known
from tests.oned.resources.support.life_cycle import Cloud
from tests.oned.resources.support.planted_secrets import FORMER, MACHINE, MARK, ROUTER, found

BOB = Caller(3, 100, "bob", "lab", frozenset({100}), umask=0o177)
READS = [it for it in METHODS.names() if it.startswith("one.") and not METHODS.get(it).writes]
SEARCH = "VM.TEMPLATE.CONTEXT.USER_DATA=hush"
parse = TemplateArgument.parse


def ended(output):
    details = {"code": "0", "stdout": [output], "stderr": [output], "is_truncated": False}
    return {"outcome": "done", "details": details}


def run_command(cloud, mark, *, ends=True):
    cloud.known(ALICE, "one.vm.exec", 0, f"echo {mark}-command", f"{mark}Input".ljust(12, "A"))
    cloud.answer("exec", details={"pid": 7})
    if ends:
        end_command(cloud, mark)


def end_command(cloud, mark):
    cloud.known.decide(guest_commands.record, RUNNING.get(cloud.known, 0), ended(f"{mark}Output"))


def restart(cloud):
    """End VM 0's history record, with an error in its log."""
    cloud.known.now += 3600
    cloud.act("poweroff-hard")
    cloud.answer(cloud.order().order["work"]["action"], running=False)
    cloud.act("resume")
    cloud.answer("boot", "failed", running=False, message=f"{FORMER}-error")
    cloud.act("resume")
    cloud.answer("boot", running=True)
    cloud.known.now += 3600


def new_cloud(known):
    cloud = Cloud(known)
    cloud.admin("group.allocate", "lab", True)
    cloud.admin("user.allocate", "bob", "a-secret", "core", (100,))
    return cloud


@pytest.fixture
def cloud(known):
    return new_cloud(known)


@pytest.fixture(scope="module")
def shared():
    """A cloud in which bob may use everything, and create nothing."""
    with closing(Known()) as known:
        cloud = new_cloud(known)
        cloud.start(MACHINE + "REMOVED = hush-removed")
        cloud.start("CPU = 0.5 MEMORY = 128 GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0 ]")
        restart(cloud)
        known(ALICE, "one.vm.update", 0, parse("LABELS = shop DB_PASSWORD = hush-new"), 0)
        run_command(cloud, MARK)
        known(ALICE, "one.vm.allocate", parse(MACHINE), True)
        known(ALICE, "one.template.allocate", parse(f"NAME = web {MACHINE}"))
        cloud.admin("vrouter.allocate", parse(ROUTER))
        cloud.admin("hook.allocate", parse("NAME=a TYPE=api CALL=one.vm.action COMMAND=a"))
        with known.draft() as draft:
            job = json.dumps({"arguments": "hush-hook"})
            outcome = json.dumps({"command": "a", "stdout": "hush-hook", "stderr": "", "code": 0})
            draft.put(log.LOG, log.Record(0, 0, known.now, 0, job, outcome))
        cloud.admin("vmpool.calculateshowback", -1, -1, -1, -1)
        for rule in known.rules.rules:
            cloud.admin("acl.delrule", rule.oid)
        everything = sum(ObjectType) & ~NEVER_NAMED | ALL
        cloud.admin("acl.addrule", f"{INDIVIDUAL | BOB.uid:x}", f"{everything:x}", "1", f"{ALL:x}")
        yield cloud


@pytest.fixture(scope="module")
def inherited():
    """A cloud in which bob has got alice's VM."""
    with closing(Known()) as known:
        cloud = new_cloud(known)
        cloud.start(f"NAME = {FORMER}-name CPU = 0.5 MEMORY = 128 OLD = {FORMER}-text")
        restart(cloud)
        run_command(cloud, FORMER)
        known(ALICE, "one.vm.update", 0, parse("LABELS = shop"), 0)
        known(ALICE, "one.vm.rename", 0, "web")
        known.now += 3600
        cloud.admin("vm.chown", 0, BOB.uid, BOB.gid)
        known.now += 3600
        cloud.admin("vmpool.calculateshowback", -1, -1, -1, -1)
        yield cloud


def read(cloud, caller, name, *arguments) -> str:
    answer = cloud.known(caller, name, *arguments)
    if isinstance(answer, Listing | Stream):
        return "".join(listings.read(answer, cloud.known))
    return str(answer)


def answers(cloud, caller, name) -> str:
    """Return all that a method answers, for each object and with each of its switches."""
    method = METHODS.get(name)
    choices = []
    for parameter, usual in zip(method.parameters, every_method.arguments(method), strict=True):
        if parameter.name == "id":
            choices.append({usual, 0, 1, 2})
        elif parameter.type is Type.INT:
            choices.append({"filter": [-2], "result": [0]}.get(parameter.name, [-1]))
        elif parameter.type is Type.BOOLEAN:
            choices.append([False, True])
        else:
            texts = {"ids": ["0,1,2"], "query": ["", "VM.NAME=e", SEARCH], "after": ["0"]}
            choices.append(texts.get(parameter.name, [usual]))
    texts = []
    for arguments in product(*choices):
        try:
            texts.append(read(cloud, caller, name, *arguments))
        except Failure as failure:
            texts.append(failure.text)
        except AttributeError:
            # It asks the server about Raft, which these zones lack. The console's test has one.
            assert name.startswith(("one.zone.", "one.system."))
    return "".join(texts)


def everything(cloud, caller) -> str:
    return "".join(answers(cloud, caller, name) for name in READS)


@pytest.mark.parametrize("name", READS)
def test_an_onlooker_finds_no_secret(shared, name):
    answer = answers(shared, BOB, name)
    assert found(answer) == set()
    assert shared.vm(1).spec.vector("GRAPHICS")["GENERATED_PASSWD"] not in answer


@pytest.mark.parametrize("name", READS)
def test_a_later_owner_finds_nothing_of_the_former_one(inherited, name):
    answer = answers(inherited, BOB, name)
    assert found(answer, FORMER) == set()
    assert "alice" not in answer


def test_the_same_calls_show_an_administrator_all_that_was_planted(shared, inherited):
    others = {"hush-removed", "hush-command", "hushInputAAA", "hushOutput", "hush-hook"}
    assert found(everything(shared, ONEADMIN)) >= found(MACHINE + ROUTER) | others
    past = {f"{FORMER}-{it}" for it in ("name", "text", "error")}
    assert found(everything(inherited, ONEADMIN), FORMER) == past


def test_an_onlooker_reads_the_rest_and_cannot_search_for_secrets(shared):
    vm = etree.fromstring(read(shared, BOB, "one.vm.info", 2, False))
    shown = ("TEMPLATE/CONTEXT/SET_HOSTNAME", "TEMPLATE/GRAPHICS/TYPE", "USER_TEMPLATE/APP/COLOUR")
    assert [vm.findtext(path) for path in shown] == ["web", "vnc", "blue"]
    search = ("one.vmpool.info", -2, -1, -1, -1, SEARCH)
    assert "<VM>" in read(shared, ALICE, *search)
    assert "<VM>" not in read(shared, BOB, *search)
    assert "<HISTORY>" in read(shared, BOB, "one.vmpool.accounting", -2, -1, -1)


def test_a_user_who_may_manage_a_vm_sees_its_secrets(cloud):
    cloud.start(MACHINE)
    cloud.admin("vm.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 1, 0)
    assert "hush-data" in read(cloud, BOB, "one.vm.info", 0, False)
    assert "hush-vnc" in read(cloud, BOB, "one.vmpool.info", -2, -1, -1, -1, "")


def test_each_owner_has_their_own_bill_and_history(inherited):
    for caller in (ALICE, BOB):
        bills = etree.fromstring(read(inherited, caller, "one.vmpool.showback", -2, -1, -1, -1, -1))
        assert bills.xpath("SHOWBACK/UNAME/text()") == [caller.uname]
    own, whole = (
        etree.fromstring(read(inherited, caller, "one.vm.info", 0, False)).xpath("//SEQ/text()")
        for caller in (BOB, ONEADMIN)
    )
    assert own == whole[-1:] != whole


def test_a_command_that_ends_after_a_change_of_owner_leaves_no_output(cloud):
    cloud.start()
    run_command(cloud, FORMER, ends=False)
    cloud.admin("vm.chown", 0, BOB.uid, BOB.gid)
    end_command(cloud, FORMER)
    assert "QEMU_GA_EXEC" not in cloud.vm().spec
    assert RUNNING.get(cloud.known, 0) is None


def test_a_shared_template_gives_its_context_but_not_its_consoles_password(cloud):
    known = cloud.known
    known(ALICE, "one.template.allocate", parse(f"NAME = web {MACHINE}"))
    cloud.admin("template.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0, False)
    shown = etree.fromstring(read(cloud, BOB, "one.template.info", 0, False, False))
    known(BOB, "one.template.clone", 0, "mine", False)
    for extra in ("", etree.tostring(shown.find("TEMPLATE"), encoding="unicode")):  # as Sunstone
        vm = cloud.vm(known(BOB, "one.template.instantiate", 0, "", False, parse(extra), False))
        assert vm.spec.vector("CONTEXT")["USER_DATA"] == "hush-data"
        assert vm.spec.vector("GRAPHICS")["PASSWD"]
    assert "hush-vnc" not in everything(cloud, BOB)
    vm = cloud.vm(known(ALICE, "one.template.instantiate", 0, "", False, parse(""), False))
    assert vm.spec.vector("GRAPHICS")["PASSWD"] == "hush-vnc"


@pytest.mark.parametrize("method", ["one.vm.allocate", "one.template.instantiate"])
def test_writing_to_a_persistent_image_needs_manage(cloud, method):
    cloud.create_image()
    cloud.finish_image()
    cloud.admin("image.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)

    def create(items):
        text = f"NAME = a{len(items)} CPU = 1 MEMORY = 64 DISK = [ IMAGE_ID = 0 {items} ]"
        if method == "one.vm.allocate":
            return cloud.known(BOB, method, parse(text), True)
        oid = cloud.known(BOB, "one.template.allocate", parse(text))
        return cloud.known(BOB, method, oid, "", True, parse(""), False)

    with pytest.raises(Failure, match=r"MANAGE IMAGE \[0\]") as refused:
        create("")
    assert refused.value.code is Code.AUTHORIZATION
    assert cloud.vm(create(", READONLY = yes")).spec.vector("DISK")["READONLY"] == "YES"


def test_attaching_or_publishing_another_users_image_needs_manage(cloud):
    cloud.create_image()
    cloud.finish_image()
    cloud.admin("image.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    cloud.admin("vm.chown", cloud.start(), BOB.uid, BOB.gid)
    market = "NAME=a MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv/apps"
    market_id = cloud.admin("market.allocate", parse(market))
    apps = f"{ObjectType.MARKETPLACEAPP | ALL:x}"
    cloud.admin("acl.addrule", f"{INDIVIDUAL | BOB.uid:x}", apps, "8", f"{ALL:x}")
    with pytest.raises(Failure, match=r"MANAGE IMAGE \[0\]"):
        cloud.known(BOB, "one.vm.attach", 0, parse("DISK = [ IMAGE_ID = 0 ]"))
    with pytest.raises(Failure, match=r"MANAGE IMAGE \[0\]"):
        cloud.known(BOB, "one.marketapp.allocate", parse("NAME=a ORIGIN_ID=0"), market_id)


def test_an_onlooker_gets_only_the_ids_of_objects_that_they_may_see(cloud):
    known = cloud.known
    known(ALICE, "one.image.allocate", parse("NAME=os TYPE=DATABLOCK SIZE=10"), 1, False)
    cloud.finish_image()
    known(ALICE, "one.image.allocate", parse("NAME=private TYPE=DATABLOCK SIZE=10"), 1, False)
    cloud.admin("image.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    for caller in (ALICE, BOB):
        known(caller, "one.vm.allocate", parse("CPU=1 MEMORY=64 DISK=[IMAGE_ID=0]"), True)

    def ids(caller, path, *call):
        return etree.fromstring(read(cloud, caller, *call)).xpath(f"//{path}/ID/text()")

    assert ids(BOB, "VMS", "one.image.info", 0, False) == ["1"]
    assert ids(BOB, "VMS", "one.imagepool.info", -2, -1, -1) == ["1"]
    assert ids(ALICE, "VMS", "one.image.info", 0, False) == ["0", "1"]
    assert ids(BOB, "IMAGES", "one.datastore.info", 1, False) == ["0"]
