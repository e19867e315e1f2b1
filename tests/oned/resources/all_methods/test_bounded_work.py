"""Checks whose cost a caller could multiply."""

from types import SimpleNamespace

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import footprint
from oned.resources.hooks import queue
from oned.resources.networks import leases
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call


def test_a_repeated_group_is_loaded_once(known):
    queries, rows = [], known.rows
    known.rows = lambda sql, *more: queries.append(sql) or rows(sql, *more)
    with pytest.raises(Failure, match="Not authorized"):
        known(ALICE, "one.user.allocate", "bob", "password", "core", (1,) * 1000)
    assert sum("group_pool" in sql for sql in queries) == 1


def test_one_call_takes_leases_only_in_so_many_ranges(inventory, monkeypatch):
    monkeypatch.setattr(leases, "RANGES_MAX", 1)
    other = inventory.network("NAME=other VN_MAD=bridge AR=[TYPE=ETHER, SIZE=1]")
    assert len(inventory.vm("NIC=[NETWORK_ID=0] " * 2).spec.vectors("NIC")) == 2
    with pytest.raises(Failure, match="Attach some NICs later"):
        inventory.vm(f"NIC=[NETWORK_ID=0] NIC=[NETWORK_ID={other}]")


def test_a_change_of_too_much_text_is_refused_before_it_is_parsed(inventory, monkeypatch):
    monkeypatch.setattr(footprint, "REWRITTEN_MAX", 1000)
    with pytest.raises(Failure, match="would change 3 images"):
        inventory(ONEADMIN, "one.datastore.rename", 1, "other")


def test_an_event_is_encoded_once_for_all_hooks(known, monkeypatch):
    for name in "abc":
        text = f"NAME={name} TYPE=api CALL=one.vm.action COMMAND=a ARGUMENTS=$API"
        known(ONEADMIN, "one.hook.allocate", TemplateArgument.parse(text))
    encoded = []
    monkeypatch.setattr(queue, "b64encode", lambda data: encoded.append(data) or data)
    event = SimpleNamespace(name="one.vm.action", info="<CALL_INFO/>")
    jobs = list(queue.triggered(new_call(known, ONEADMIN), queue.subscriptions(known), (), event))
    assert (len(jobs), encoded) == (3, [b"<CALL_INFO/>"])
