"""No form shows an API word, a bare ID or a negative number, whatever is chosen or mistyped.

The browser tests check the same of every page, and of each dialog as it opens.
"""

import pytest

from oned.console.submits import FORMS
from tests.console import words
from tests.oned.console.browser import describe

_SYNTAX = 'NAME = "value"'
"""The example that the editor of a template's text shows after a syntax error."""
_QUOTED = {"hidden", "lines", "password", "select", "suggest", "check", "several"}
"""Controls whose value is not shown, or is the user's own text."""


def texts_of(form):
    yield from (form["title"], form["warning"], *form["notes"])
    yield from (it["name"] for it in form["quotas"])
    yield form.get("refusal", {}).get("text", "")
    for field in form["fields"]:
        if field["control"] != "hidden":
            yield from (field["label"], field["hint"], field["section"])
            yield from (it[part] for it in field["options"] for part in ("label", "detail"))
        if field["control"] not in _QUOTED:
            yield field["value"]


@pytest.mark.parametrize(
    "text",
    [
        "SIZE of 512MB is too small",
        "less than the image [0] size",
        "-2 means no limit",
        "As in the template (network 0)",
        "3 29-Dec 20.04.20",
        "Migrate without --live",
        "Prolog failure",
    ],
)
def test_the_rule_finds(text):
    assert words.faults(text)
    assert not words.faults("web-1 has 3 VMs in VLAN 40 on host 10.0.0.1 since 2027-01-31")


async def test_every_form_speaks_plainly(admin, one):
    await one("host.allocate", "node", "dummy", "dummy", -1)
    await one("vn.allocate", "NAME=lan VN_MAD=fw AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]", -1)
    text = "NAME=web CPU=1 MEMORY=64 DISK=[TYPE=fs, SIZE=1] NIC=[NETWORK_ID=0]"
    await one("template.allocate", text)
    await one("vm.allocate", f"{text} SCHED_ACTION=[ACTION=reboot, TIME=+90000]", True)
    found = {}
    for name in FORMS:
        for target in ((0, 0), (0, -1), (1, -1), (-1, -1)):
            if (form := await describe(admin, name, *target))["fields"]:
                break
        else:
            form = await describe(admin, name, *(target := (0, 0)))
        shown = [form]
        for field in (it for it in form["fields"] if it["control"] not in {"hidden", "fixed"}):
            answers = [it["value"] for it in field["options"]] or ["x/ y", "99999"]
            shown += [await describe(admin, name, *target, **{field["name"]: it}) for it in answers]
        for text in {it for each in shown for it in texts_of(each)}:
            if not text.startswith("There is no "):  # Such an object has no name.
                found |= dict.fromkeys(words.faults(text.replace(_SYNTAX, "")), name)
    assert not found, "\n".join(f"{name}: {fault}" for fault, name in found.items())
