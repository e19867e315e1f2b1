"""No answer to a form's field, and no stored text that a form shows, takes a server long."""

import time

import pytest

from oned.console.forms.base import FORMS, Form
from tests.oned.console.browser import describe
from tests.oned.limits.long_inputs import SECONDS_MAX, shapes

SIZE = 120_000
"""Even as JSON, where a line's end has two characters, such a text fits into a request."""

BEGINNINGS = "---- BEGIN SSH2 PUBLIC KEY ----\n" * 7000
ASKING = [name for name, form in FORMS.items() if form.fields is not Form.fields]
NEED_A_HOST = {
    *("image-rename", "image-share", "image-owner", "image-persistent"),
    *("app-import", "vm-restore", "vm-migrate", "vm-move-storage"),
}
"""These have fields only for an image, an app or a deployed VM, which these servers cannot make."""


async def is_quick(browser, *form, **values):
    for _ in range(3):  # Only what is slow each time is the input's doing.
        started = time.thread_time()
        assert "fields" in await describe(browser, *form, **values)
        if time.thread_time() - started <= SECONDS_MAX:
            return True
    return False


@pytest.fixture
async def objects(one):
    await one("host.allocate", "node", "dummy", "dummy", -1)
    await one("vn.allocate", "NAME=n VN_MAD=fw AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]", -1)
    text = "NAME=a CPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=1] NIC=[NETWORK_ID=0]"
    text += " SCHED_ACTION=[ACTION=reboot, TIME=+90000] CONTEXT=[NETWORK=YES]"
    await one("template.allocate", text)
    await one("vm.allocate", text, True)
    await one("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    member = await one("vm.allocate", "NAME=member CPU=1 MEMORY=64", True)
    await one("backupjob.allocate", f"NAME=job DATASTORE_ID=100 BACKUP_VMS={member}")
    await one("vn.update", 0, "GATEWAY=10.0.0.254 NETWORK_MASK=255.255.255.0", 1)
    private = "NAME=p VN_MAD=vxlan PHYDEV=eth1 AUTOMATIC_VLAN_ID=YES"
    await one("vntemplate.allocate", private)
    inside = await one("vn.allocate", f"{private} GATEWAY_TO=0 AR=[TYPE=IP4, IP=10.1.0.1, SIZE=9]")
    await one("vm.allocate", f"NAME=behind CPU=1 MEMORY=64 NIC=[NETWORK_ID={inside}]", True)


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("objects")
async def test_no_answer_makes_a_form_slow(admin):
    slow, without_fields = [], []
    for name in ASKING:
        for oid, item in ((0, 0), (0, -1), (1, -1), (-1, -1)):
            if fields := (await describe(admin, name, oid, item)).get("fields"):
                break
        else:
            without_fields.append(name)
        for field in (it["name"] for it in fields or ()):
            for shape, text in (*shapes(SIZE).items(), ("keys", BEGINNINGS)):
                if not await is_quick(admin, name, oid, item, **{field: text}):
                    slow.append((name, field, shape))
    assert (slow, set(without_fields)) == ([], NEED_A_HOST)


async def test_long_lists_of_choices_are_typed(admin, one):
    choices = ",".join(map(str, range(10, 30_000)))
    inputs = f'USER_INPUTS=[LONG="M|list||{choices}|11", SHORT="M|list||a,b|a"]'
    oid = await one("template.allocate", f"NAME=t CPU=1 MEMORY=64 {inputs}")
    fields = {it["name"]: it for it in (await describe(admin, "vm-create", oid))["fields"]}
    assert [fields[f"input {it}"]["control"] for it in ("LONG", "SHORT")] == ["text", "select"]
    refusal = (await describe(admin, "vm-create", oid, **{"input LONG": "1"}))["refusal"]
    assert refusal["field"] == "input LONG"


async def test_stored_beginnings_of_keys_are_read_in_linear_time(admin, one):
    await one("user.update", 0, f'SSH_PUBLIC_KEY="{BEGINNINGS}"', 1)
    assert await is_quick(admin, "user-ssh-key", 0)
