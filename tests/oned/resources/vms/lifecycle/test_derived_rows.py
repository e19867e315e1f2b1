"""A change rebuilds only the rows that it can affect, and leaves none outdated."""

import pytest

from oned.model.calls.draft import Draft
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.life_cycle import SMALL, Cloud, drain

text = TemplateArgument.parse


def outdated_tables(known):
    draft = Draft(new_call(known, ONEADMIN))
    draft.edit(Vm, 0).loaded_as = None
    return [each.table.name for each in draft.changes() if each.before != each.after]


@pytest.mark.parametrize("driver", ["fw", "dummy"])
def test_rows_equal_those_that_are_built_afresh(known, driver):
    cloud = Cloud(known)
    network = f"NAME=n VN_MAD={driver} BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
    cloud.admin("vn.chmod", cloud.admin("vn.allocate", text(network), -1), *[1] * 9)
    steps = (
        lambda: cloud.create(f"{SMALL} NIC=[NETWORK_ID=0] FEATURES=[ACPI=true]"),
        lambda: cloud.admin("vm.rename", 0, "other"),
        lambda: cloud.admin("vm.update", 0, text("LABELS=a"), 1),
        cloud.schedule,
        lambda: drain(cloud),
        lambda: cloud.admin("vm.migrate", 0, 1 - cloud.vm().record.hid, False, False, -1, 0),
        lambda: drain(cloud),
        lambda: cloud.admin("vm.detachnic", 0, 0),
        lambda: drain(cloud),
        lambda: cloud.act("terminate-hard"),
        lambda: drain(cloud),
    )
    for step in steps:
        step()
        assert outdated_tables(known) == []
    assert cloud.vm().lifecycle_state.name == "DONE"


def test_a_step_that_keeps_the_spec_reads_no_row_that_is_derived_from_it(known, monkeypatch):
    cloud, rows, queries = Cloud(known), known.rows, []
    cloud.create()
    monkeypatch.setattr(known, "rows", lambda sql, *rest: queries.append(sql) or rows(sql, *rest))
    cloud.act("hold")
    assert "vm_short_forms" in str(queries)
    assert not [it for it in ("vm_spellings", "vm_uuids", "secgroup_vms") if it in str(queries)]
