"""``onevm`` has OpenNebula's word for everything that the life cycle produces."""

from lxml import etree

from oned.cli.declare import vm_values
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import KINDS


def test_every_state_has_a_short_name():
    body = "<VM><STATE>{}</STATE><LCM_STATE>{}</LCM_STATE></VM>"
    found = {vm_values.short_state(etree.XML(body.format(*state.value))) for state in State}
    assert " ".join(sorted(found)) == (
        "back boot clea clon done drsz epil fail hold hotp init migr pend poff prol rest runn save"
        " shut snap stop susp unde unkn"
    )


def test_every_action_of_a_history_record_has_a_name():
    records = (etree.XML(f"<HISTORY><ACTION>{it}</ACTION></HISTORY>") for it in range(66))
    actions = {name for each in KINDS.values() for name in each.KIND.actions}
    assert {"suspend"} <= actions <= set(map(vm_values.ACTION, records))
