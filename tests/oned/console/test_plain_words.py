"""Logs, tasks and Activity have plain words for every kind of work, and for changes."""

from typing import get_args, get_type_hints

import pytest

from oned.agent import actions
from oned.agent.protocol import Result
from oned.console import changes, tasks
from oned.model import work_phrases
from oned.resources.vms.lifecycle.engine import KINDS
from oned.resources.vms.lifecycle.run import RETIRE


def test_every_kind_of_order_and_of_outcome_has_a_phrase():
    assert set(work_phrases.ORDERS) == set(actions.declared())
    assert set(work_phrases.OUTCOMES) == set(get_args(get_type_hints(Result)["outcome"]))


def test_every_operation_has_a_label_and_each_of_its_steps_a_phrase():
    requests = {action for operation in KINDS.values() for action in operation.KIND.actions}
    assert {*KINDS, *requests, RETIRE} - set(tasks.OPERATIONS) == set()
    steps = [(kind, step) for kind, operation in KINDS.items() for step in operation.STEPS]
    assert ("migrate", "clean_up") in steps
    assert [pair for pair in steps if work_phrases.of_step(*pair) == pair[1]] == []
    names = {name for kind, step in steps for name in (step, f"{kind}/{step}")}
    assert set(work_phrases.STEPS) - names == set()


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        (
            "adopt on kvm-2: order done; new state is RUNNING; order vacate for kvm-1",
            (
                "finished taking over the VM on kvm-2; new state is RUNNING;"
                " started deleting the files that the VM left behind on kvm-1"
            ),
        ),
        ("boot on fd00::1: order failed", "failed while booting the guest on fd00::1"),
        (
            "report differs; order inspect for a",
            "the host reports an unexpected state; started checking the guest's state on a",
        ),
        (
            "Thu Jan  1 00:00:00 1970: PREPARE: No space | BOOT: no file BOOT: x",
            (
                "Thu Jan  1 00:00:00 1970: Preparing the disks: No space"
                " | Booting the guest: no file BOOT: x"
            ),
        ),
        ("teleport on a: order done", "finished teleport on a"),
        ("MONITOR: The domain is paused", "MONITOR: The domain is paused"),
        ("poweroff by ann; new state is POWEROFF", "poweroff by ann; new state is POWEROFF"),
    ],
)
def test_a_stored_line_is_shown_in_plain_words(stored, shown):
    assert work_phrases.readable(stored) == shown


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (
            {"type": "vnet", "event": "created", "values": {"permissions": {"new": "600"}}},
            'Network "a" (#7) was created',
        ),
        (
            {"type": "image", "values": {"permissions": {"old": "600", "new": "640"}}},
            (
                'Image "a" (#7): permissions changed from 600 (owner: use, manage)'
                " to 640 (owner: use, manage; group: use)"
            ),
        ),
        (
            {"type": "user", "values": {"second_factor": {"old": False, "new": True}}},
            'User "a" (#7): second factor changed from no to yes',
        ),
        (
            {
                "type": "vm",
                "values": {"X_Y": {"new": "b; c"}, "Z": {"old": None}},
                "changed": ["CPU"],
            },
            'VM "a" (#7): X_Y set to "b; c"; Z removed, which was hidden; changed CPU',
        ),
    ],
)
def test_a_recorded_change_is_a_sentence(change, sentence):
    assert [*changes.of_record({"changes": [{"id": 7, "name": "a"} | change]})] == [sentence]
