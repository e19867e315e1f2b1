"""The list of a ``one`` marketplace becomes apps, whatever the site sends."""

import base64
import json
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.marketsite import appliance
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.markets import listing, monitoring
from oned.resources.markets.model import App, AppState, Marketplace
from oned.template import Template
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import allocate, open_order, prepared

SITE = "http://127.0.0.1:8"


def parse(*entries):
    return listing.parse(json.dumps({"appliances": entries}).encode(), SITE)


def decoded(text):
    return Template.parse(base64.b64decode(text).decode())


@pytest.fixture
def market(known):
    text = f"NAME=site MARKET_MAD=one ENDPOINT={SITE}"
    return Marketplace.load(
        known, known(ONEADMIN, "one.market.allocate", TemplateArgument.parse(text))
    )


def take(known, market, *entries, oid=-1):
    listed = [(oid, app) for app in parse(*entries).apps.values()]
    known.decide(monitoring.take, market, listed)
    return known.decide(monitoring.left_out, market, listed)


def test_an_image_is_read_as_opennebula_reads_it():
    vm = {"CONTEXT": {"network": "YES", "EMPTY": ""}, "NIC": [{"MODEL": "virtio"}] * 2, "CPU": 2}
    vm |= {"SCHED_REQUIREMENTS": "A=1 | B=1", "LOGO": 'a"\nSOURCE="b'}
    entry = appliance("Alpine 3.20", bytes(2**20 + 1), opennebula_template=json.dumps(vm))
    (app,) = parse(entry | {"os-arch": "arm64"}).apps.values()
    assert app.source == f"{SITE}/appliance/{entry['_id']['$oid']}/download/0"
    assert (app.size, app.md5, app.version) == (2, entry["files"][0]["md5"], "1.0")
    assert (app.template.get("TAGS"), app.regtime) == ("linux, small", 1_700_000_000)
    assert decoded(app.apptemplate64) == Template.parse("DEV_PREFIX=vd TYPE=OS")
    template = decoded(app.template.get("VMTEMPLATE64"))
    assert template.get("SCHED_REQUIREMENTS") == "(A=1 | B=1) & HYPERVISOR=kvm & ARCH=aarch64"
    assert (template.get("CPU"), template.get("LOGO")) == ("2", vm["LOGO"])
    assert (dict(template.vector("CONTEXT")), len(template.vectors("NIC"))) == (
        {"NETWORK": "YES"},
        2,
    )
    assert template.vector("OS")["MACHINE"] == "virt"


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"_id": {"$oid": "../../x"}}, "$oid must be"),
        ({"_id": "1"}, "_id is no JSON object"),
        ({"name": "a/b"}, "Invalid NAME"),
        ({"type": "CHART"}, "type must be"),
        ({"files": [{"md5": "none"}]}, "md5 must be"),
        ({"files": [{"size": "-1"}]}, "size must be"),
        ({"short_description": "\x1b[2J"}, "XML does not allow"),
        ({"short_description": "\ud800"}, "XML does not allow"),
        ({"short_description": "x" * 200_000}, "more than 256 KiB"),
        ({"opennebula_template": "CPU=1"}, "no JSON object"),
        ({"opennebula_template": '{"A B": "1"}'}, "A B"),
        ({"_id": appliance("good")["_id"]}, "listed twice"),
    ],
)
def test_a_bad_entry_is_named_and_the_others_stay(change, message):
    found = parse(appliance("good"), appliance("bad") | change)
    assert [app.name for app in found.apps.values()] == ["good"]
    assert found.skipped[0].startswith("appliance 2: ")
    assert message in found.skipped[0]


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"<html>",
        b"[]",
        b'{"appliances": 1}',
        b"[" * 100_000,
        b"\xff",
        json.dumps({"appliances": [{}] * 1001}).encode(),
    ],
    ids=lambda content: content[:20],
)
def test_what_is_no_list_is_refused(content):
    with pytest.raises(listing.BadListing):
        listing.parse(content, SITE)


_JSON = st.recursive(
    st.none() | st.booleans() | st.floats() | st.integers() | st.text(max_size=8),
    lambda inner: (
        st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=4), inner, max_size=2)
    ),
    max_leaves=4,
)


@settings(max_examples=150, derandomize=True, deadline=None, database=None)
@given(
    st.dictionaries(
        st.sampled_from([*appliance("a"), "disks", "roles"]),
        _JSON | _JSON.map(json.dumps),
        max_size=2,
    ),
    st.sampled_from(["IMAGE", "VMTEMPLATE", "SERVICE_TEMPLATE"]),
)
def test_every_app_that_is_taken_can_be_read_back(change, kind):
    with suppress(listing.BadListing):
        for app in parse(appliance("a", type=kind) | change).apps.values():
            assert App.parse(app.body()).template == app.template


def test_only_a_new_edition_is_written_and_it_keeps_what_administrators_set(known, market):
    take(known, market, appliance("a"))
    known(ONEADMIN, "one.marketapp.rename", 0, "ours")
    known(ONEADMIN, "one.marketapp.enable", 0, False)
    call = new_call(known, ONEADMIN)
    monitoring.take(call, market, [(0, *parse(appliance("a")).apps.values())])
    assert not call.changes
    take(known, market, appliance("a", b"new", version="2"), oid=0)
    app = App.load(known, 0)
    assert (app.name, app.version, app.state) == ("ours", "2", AppState.DISABLED)
    assert app.md5 == appliance("a", b"new")["files"][0]["md5"]


def test_a_name_that_is_taken_is_reported(known, market):
    twin = appliance("a") | {"_id": {"$oid": "twin"}}
    assert take(known, market, appliance("a"), twin) == ["a: app 0 has this name"]
    assert take(known, market, twin) == ["a: app 0 has this name"]


def test_a_list_that_arrives_after_disabling_adds_nothing(known, market):
    take(known, market, appliance("a"))
    known(ONEADMIN, "one.market.enable", market.oid, False)
    take(known, market, appliance("b"))
    assert not known.rows("SELECT * FROM marketplaceapp_pool")
    assert not Marketplace.load(known, market.oid).marketplaceapps


def test_an_export_measures_the_disk_and_verifies_both_checksums(known, market):
    entry = appliance("a", files=[{"size": 1, "checksum": {"md5": "A" * 32, "sha256": "b" * 64}}])
    take(prepared(known), market, entry)
    work = open_order(known, allocate(known, "FROM_APP=0")).order["work"]
    assert work["size_mb"] == 256
    assert work["origin"]["reading"] == {"checksums": {"md5": "a" * 32, "sha256": "b" * 64}}
