"""The forms of VMs over HTTP: what they ask, and the VM that results."""

import base64
from datetime import UTC, datetime

import pytest

from oned.console.forms.base import FORMS
from oned.resources.vms.methods import actions
from tests.oned.console.browser import describe, submit

PUBLIC = (1, 1, 0, 1, 0, 0, 1, 0, 0)
KEY = "ssh-ed25519 " + base64.b64encode(b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + bytes(32)).decode()
HOSTILE = '" ] MEMORY=9 X="$NAME $USER[NAME] \\'


@pytest.fixture
async def template(one):
    """Create a template that everybody may use, in a zone with the networks lan and wan."""
    for number, name in enumerate(("lan", "wan")):
        addresses = f"AR = [TYPE = IP4, IP = 10.0.{number}.1, SIZE = 9]"
        await one("vn.allocate", f"NAME = {name} VN_MAD = dummy BRIDGE = {name} {addresses}", -1)
        await one("vn.chmod", number, *PUBLIC)

    async def create(text):
        oid = await one("template.allocate", f"NAME = t CPU = 1 MEMORY = 1G {text}")
        await one("template.chmod", oid, *PUBLIC)
        return oid

    return create


async def created(browser, one, oid, **values):
    answer = await submit(browser, "vm-create", oid, **values)
    assert "error" not in answer
    return await one("vm.info", answer["id"])


def fields(described):
    return {it["name"]: it for it in described["fields"]}


@pytest.mark.parametrize("text", ["", "NIC = []", "NIC = [MODEL = virtio]", "CONTEXT = [A = b]"])
async def test_a_bare_template_gets_a_network_and_the_users_key(alice, one, template, text):
    await one("user.update", 2, f'SSH_PUBLIC_KEY = "{KEY}"', 1)
    made = (await created(alice, one, await template(text))).TEMPLATE
    assert (made["NIC"]["NETWORK"], made["CONTEXT"]["ETH0_IP"]) == ("lan", "10.0.0.1")
    assert made["CONTEXT"]["SSH_PUBLIC_KEY"] == KEY


async def test_what_the_user_leaves_alone_stays_as_in_the_template(alice, one, template):
    oid = await template(
        """NIC = [NETWORK_ID = 1, IP = 10.0.1.5, INBOUND_AVG_BW = 5] DISK = [TYPE = fs, SIZE = 9]
        CONTEXT = [PASSWORD = secret, SSH_PUBLIC_KEY = "of the operator"]"""
    )
    made = (await created(alice, one, oid, DISK0="2 GB", SSH_PUBLIC_KEY=KEY)).TEMPLATE
    assert (made["NIC"]["IP"], made["NIC"]["INBOUND_AVG_BW"]) == ("10.0.1.5", "5")
    assert (made["DISK"]["SIZE"], made["MEMORY"], "VCPU" in made) == ("2048", "1024", False)
    assert made["CONTEXT"]["SSH_PUBLIC_KEY"] == f"of the operator\n{KEY}"
    assert "ETH0_IP" not in made["CONTEXT"]
    assert "secret" not in str(await describe(alice, "vm-create", oid))


async def test_the_templates_network_can_be_replaced_or_left_out(alice, one, template):
    oid = await template("NIC = [NETWORK = own, IP = 10.7.0.5, MODEL = e1000]")
    assert (await describe(alice, "vm-create", oid))["refusal"]["field"] == "NIC0"
    nic = (await created(alice, one, oid, NIC0="1")).TEMPLATE["NIC"]
    assert (nic["IP"], nic["MODEL"]) == ("10.0.1.1", "e1000")
    assert "NIC" not in (await created(alice, one, oid, NIC0="none")).TEMPLATE


async def test_a_users_text_stays_text(alice, one, template):
    oid = await template('USER_INPUTS = [SITE = "M|text|Site"] CONTEXT = [SITE = "$SITE"]')
    key = f"{KEY} {HOSTILE}"
    made = await created(alice, one, oid, SSH_PUBLIC_KEY=key, **{"input SITE": HOSTILE})
    context = made.TEMPLATE["CONTEXT"]
    assert (context["SSH_PUBLIC_KEY"], context["SITE"]) == (key, HOSTILE)
    await submit(alice, "vm-describe", made.ID, DESCRIPTION=HOSTILE)
    changed = await one("vm.info", made.ID)
    assert (changed.USER_TEMPLATE["DESCRIPTION"], changed.TEMPLATE["MEMORY"]) == (HOSTILE, "1024")


async def test_the_quota_is_shown_before_the_questions_are_answered(alice, one, template):
    oid = await template('USER_INPUTS = [SITE = "M|text|Site"]')
    await one("user.quota", 2, "VM = [MEMORY = 8192] NETWORK = [ID = 0, LEASES = 2]")
    await one("group.quota", 1, "VM = [MEMORY = 4096]")
    await created(alice, one, oid, **{"input SITE": "a"})
    shown = await describe(alice, "vm-create", oid, MEMORY="2 GB")
    quotas = {
        it["name"]: (it["holder"], it["used"], it["more"], it["limit"]) for it in shown["quotas"]
    }
    assert quotas["memory"] == ("the group's", 1024, 2048, 4096)
    assert quotas["addresses in network lan"] == ("your", 1, 1, 2)
    assert "refusal" not in shown
    assert (await submit(alice, "vm-create", oid))["field"] == "input SITE"


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("MEMORY", "8 GB", "Memory must be a whole number of MB from 512 to 4096."),
        ("VCPU", "3", "vCPUs must be one of 1,2."),
        ("CPU", "0", "CPU share must be a number above 0 and up to 4096, such as 2 or 0.5."),
        ("NIC0", "7", "There is no virtual network 7."),
        ("NAME", "a]]>", "A value may not contain ]]>."),
        ("input PORT", "1.5", "Port must be a whole number from 1 to 9."),
    ],
)
async def test_a_bad_answer_is_refused_at_its_field(alice, template, name, value, words):
    oid = await template(
        """USER_INPUTS = [MEMORY = "M|range||512..4096|", VCPU = "M|list||1,2|1",
        PORT = "O|range|Port|1..9|"]"""
    )
    early = await describe(alice, "vm-create", oid, **{name: value})
    late = await submit(alice, "vm-create", oid, **{name: value})
    assert early["refusal"] == {"field": name, "text": words}
    assert (late["field"], late["error"]) == (name, words)


async def test_a_users_template_cannot_borrow_an_administrators_rights(admin, one, template):
    oid = await template('USER_INPUTS = [AS_UID = "O|fixed|||2"]')
    await one("template.chown", oid, await one("user.allocate", "eve", "a-secret", "core", [1]), 1)
    assert "with your rights" in (await submit(admin, "vm-create", oid))["error"]


async def test_a_router_template_is_refused_at_once(admin, template):
    shown = await describe(admin, "vm-create", await template("VROUTER = YES"))
    assert (shown["fields"], "virtual routers" in shown["refusal"]["text"]) == ([], True)


def test_every_action_that_may_stop_a_guest_asks_first():
    harmless = {name for name in actions.names() if not FORMS[f"vm-{name}"].WARNING}
    assert harmless == {"hold", "release", "resume", "resched", "unresched"}


async def test_a_weekly_action_repeats_on_the_day_of_its_first_run(admin, vm, one):
    sunday = int(datetime(2035, 1, 7, 3, tzinfo=UTC).timestamp())
    values = {"ACTION": "terminate", "TIME": str(sunday), "REPEAT": "week"}
    assert "for good" in (await describe(admin, "vm-schedule", vm, **values))["warning"]
    await submit(admin, "vm-schedule", vm, **values)
    action = (await one("vm.info", vm)).TEMPLATE["SCHED_ACTION"]
    assert [action[it] for it in ("TIME", "REPEAT", "DAYS")] == [str(sunday), "0", "0"]


async def test_a_form_tells_a_stranger_nothing_and_survives_any_vm(admin, alice, vm, database):
    applied = database.applied
    for form in [name for name in FORMS if name.startswith("vm-")]:
        assert (await describe(admin, form, vm, 0))["title"]
        for browser, oid in ((alice, vm), (admin, 99)):
            shown = await describe(browser, form, oid, 0)
            assert ("refusal" in shown, "web" in str(shown)) == (True, False), form
            assert (await submit(browser, form, oid, 0))["error"]
    assert database.applied == applied
