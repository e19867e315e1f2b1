"""A host's outline agrees with its parsed body."""

import pytest

from oned.resources.hosts import outlines
from oned.resources.hosts.model import ERROR, Host

MARKUP = "</HOST_SHARE><VMS><ID>66</ID></VMS>"


def host(**changes):
    usual = {"name": "kvm-1.example", "im_mad": "kvm", "vm_mad": "kvm", "cluster": "a & b"}
    made = Host(oid=3, cluster_id=100, **usual | {"vms": {12, 0, 7}} | changes)
    made.template.set("NOTE", MARKUP)
    return made


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"state": ERROR, "vms": set()},
        {"name": "a&b"},
        {"vm_mad": "dummy"},
        {"vm_mad": "lxc-2"},
        {"im_mad": MARKUP},
        {"cluster": MARKUP},
    ],
    ids=str,
)
def test_outline_has_the_attributes_of_its_host(changes):
    whole = host(**changes)
    outline = outlines.parse(whole.body())
    for name in ("name", "state", "vm_mad", "cluster_id", "target"):
        assert getattr(outline, name) == getattr(whole, name)
    assert outline.vms == sorted(whole.vms)


def test_markup_in_the_template_is_not_taken_for_an_empty_list():
    body = host(vms=set()).body().replace("<VMS></VMS>", "<VMS/>")
    assert outlines.parse(body).vms == []


def test_usual_body_is_not_parsed(monkeypatch):
    body = host().body()
    monkeypatch.setattr(Host, "parse", None)
    assert outlines.parse(body).vms == [0, 7, 12]
