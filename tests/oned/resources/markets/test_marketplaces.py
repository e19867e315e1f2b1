"""The methods of marketplaces and apps, and the orders that they write."""

import json

import pytest

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import orders
from oned.resources.hooks import bodies
from oned.resources.images import Image
from oned.resources.markets import monitoring
from oned.resources.markets.model import App, AppState, Marketplace
from oned.resources.reactions import results
from oned.template import Template
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, decided, new_call
from tests.oned.resources.support.storage_zone import (
    BOB,
    allocate,
    configure,
    open_order,
    prepared,
    ready,
    state,
)

WEB = "MARKET_MAD=http BASE_URL=http://127.0.0.1:8/apps/ PUBLIC_DIR=/srv/apps BRIDGE_LIST=web"
S3 = (
    "MARKET_MAD=s3 ENDPOINT=http://127.0.0.1:9 REGION=here BUCKET=apps"
    " ACCESS_KEY_ID=the-access-key SECRET_ACCESS_KEY=the-secret-key"
)
MD5 = "a" * 32
parse = TemplateArgument.parse


@pytest.fixture
def zone(known):
    """In which the group ``users`` may create marketplaces and apps."""
    known.cipher = AttributeCipher("k" * 32)
    known(ONEADMIN, "one.acl.addrule", "200000001", "18000400000000", "8", "")
    return prepared(known)


def market(zone, text=WEB, name="shop"):
    return zone(ONEADMIN, "one.market.allocate", parse(f"NAME={name} {text}"))


def publish(zone, image, market_id=100, caller=ALICE, name="app"):
    return zone(
        caller, "one.marketapp.allocate", parse(f"NAME={name} ORIGIN_ID={image}"), market_id
    )


def order(zone, oid):
    return orders.load(zone, "MARKETPLACEAPP", oid)


def finish(zone, oid, outcome="done"):
    result = {"outcome": outcome, "message": "no space", "details": {"md5": MD5}}
    zone.decide(results.finish, order(zone, oid), result)


def published(zone, text=WEB):
    app = publish(zone, ready(zone), market(zone, text))
    finish(zone, app)
    return app


def refused(zone, caller, method, *arguments):
    with pytest.raises(Failure) as error:
        zone(caller, f"one.{method}", *arguments)
    return error.value.text


def test_a_new_zone_has_nothing_to_contact(known):
    ((body,),) = known.rows("SELECT body FROM marketplace_pool")
    public = Marketplace.parse(body)
    assert (public.oid, public.name, public.state) == (0, "OpenNebula Public", 1)
    assert monitoring.settings(public) is None


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "No marketplace driver"),
        ("MARKET_MAD=linuxcontainers", "not supported yet"),
        ("MARKET_MAD=ftp", "one of one, http, s3"),
        ("MARKET_MAD=http BASE_URL=http://127.0.0.1", 'missing the "PUBLIC_DIR"'),
        (S3.replace("BUCKET=apps", "BUCKET=s3://apps"), "name of a bucket"),
        (S3.replace("REGION=here", "REGION=a.b/"), "name of a region"),
        (WEB.replace("=/srv", "=srv"), "absolute path"),
        (WEB.replace("=web", '="-oProxyCommand"'), "host name"),
        ("MARKET_MAD=one ENDPOINT=file:///srv", "http:// or https://"),
        ("MARKET_MAD=one ENDPOINT=http://me:pw@127.0.0.1", "without user"),
        ("MARKET_MAD=one ENDPOINT=http://127.0.0.1:99999", "valid host and port"),
        ("MARKET_MAD=one END_POINT=http://127.0.0.1", "ENDPOINT"),
    ],
)
def test_a_wrong_marketplace_is_refused(zone, text, message):
    assert message in refused(zone, ONEADMIN, "market.allocate", parse(f"NAME=a {text}"))


@pytest.mark.parametrize(
    "text",
    [
        "ENDPOINT=http://127.0.0.1:7",
        "BASE_URL=http://127.0.0.1:7",
        "PUBLIC_DIR=/etc",
        "BUCKET=b",
        "BRIDGE_LIST=other",
        "APP_PREFIX=x",
        "SECRET_ACCESS_KEY=x",
        "REGION=x",
        "MARKET_MAD=one",
    ],
)
def test_only_administrators_say_where_a_marketplace_is(zone, text):
    zone(ONEADMIN, "one.market.chown", market(zone, S3), ALICE.uid, -1)
    assert "restricted attribute" in refused(zone, ALICE, "market.update", 100, parse(text), 1)
    if "MAD" not in text:
        new = parse(f"NAME=a MARKET_MAD=one {text}")
        assert "restricted attribute" in refused(zone, ALICE, "market.allocate", new)


def test_keys_reach_neither_the_log_nor_a_tenant_nor_a_hook(zone):
    app = publish(zone, ready(zone), market(zone, S3))
    sent = results.decrypted(new_call(zone, ONEADMIN), order(zone, app).order)
    assert sent["work"]["bucket"]["secret_key"] == "the-secret-key"
    tables = "SELECT body FROM marketplace_pool UNION ALL SELECT body FROM open_orders"
    stored = str(zone.rows(tables))
    finish(zone, app)
    image = allocate(zone, f"FROM_APP={app}", name="copy")
    assert "-key" not in stored + str(zone.rows(tables)) + Image.load(zone, image).body()
    sent = results.decrypted(new_call(zone, ONEADMIN), open_order(zone, image).order)
    assert sent["work"]["origin"]["path"].startswith("http://127.0.0.1:9/apps/marketapp-0-")
    assert "the-secret-key" not in json.dumps(sent)

    assert "the-secret-key" in zone(ONEADMIN, "one.market.info", 100, False)
    zone(ONEADMIN, "one.market.chown", 100, ALICE.uid, -1)
    assert "KEY" not in zone(ALICE, "one.market.info", 100, True)
    view, body = new_call(zone, bodies.SUBSCRIBER), Marketplace.load(zone, 100).body()
    assert "KEY" not in bodies.render(view, Marketplace, 100, body)
    zone(ALICE, "one.market.update", 100, parse(f"{S3.partition(' ACCESS')[0]} A=b"), 0)
    assert "the-secret-key" in zone(ONEADMIN, "one.market.info", 100, False)


def test_the_image_is_held_while_it_is_published(zone):
    image = ready(zone, "SIZE=10 PERSISTENT=YES")
    app = publish(zone, image, market(zone))
    row, found = order(zone, app), App.load(zone, app)
    name = found.source.removeprefix("http://127.0.0.1:8/apps/")
    assert row.target.host == "nas"
    assert row.order["work"]["file"] == {"host": "web", "path": f"/srv/apps/{name}"}
    assert (found.state, state(zone, image)) == (AppState.LOCKED, "CLONE")
    shown = zone(ALICE, "one.image.info", image, False)
    assert "<CLONING_OPS>1<" in shown
    assert "<APP_CLONES><ID>0</ID>" in shown
    assert "1 active clone" in refused(zone, ALICE, "image.delete", image, False)
    assert "LOCKED, not READY" in refused(zone, ALICE, "image.allocate", parse("FROM_APP=0"), 1, 0)
    finish(zone, app)
    zone.decide(results.finish, row, {"outcome": "failed"})  # a late repetition
    found = App.load(zone, app)
    assert (found.state, found.md5, found.size, found.format) == (AppState.READY, MD5, 10, "raw")
    assert state(zone, image) == "READY"


def test_what_cannot_be_published(zone):
    image, locked = ready(zone), allocate(zone, name="locked")
    market(zone), market(zone, WEB.replace("BRIDGE_LIST=web", ""), "local")
    zone(ONEADMIN, "one.market.enable", market(zone, name="off"), False)
    for caller, text, market_id, message in (
        (BOB, f"ORIGIN_ID={image}", 100, "USE IMAGE"),
        (ALICE, f"ORIGIN_ID={locked}", 100, "in state LOCKED"),
        (ALICE, "ORIGIN_ID=77", 100, "Error getting image"),
        (ALICE, "ORIGIN_ID=-1", 100, "needs the id of an image"),
        (ALICE, "", 100, "Missing ORIGIN_ID"),
        (ALICE, "ORIGIN_ID=-1 TYPE=ISO", 100, "TYPE must be"),
        (ALICE, "ORIGIN_ID=-1 TYPE=VMTEMPLATE APPTEMPLATE64=%", 100, "base64"),
        (ALICE, f"ORIGIN_ID={image}", 0, "Create disabled for market: OpenNebula Public"),
        (ALICE, f"ORIGIN_ID={image}", 101, "front-ends keep none"),
        (ALICE, f"ORIGIN_ID={image}", 102, "is disabled"),
    ):
        new = parse(f"NAME=a {text}")
        assert message in refused(zone, caller, "marketapp.allocate", new, market_id)
    assert not zone.rows("SELECT * FROM marketplaceapp_pool")


def test_a_tenant_cannot_choose_the_source_of_an_app(zone):
    mine = "SOURCE=/etc/shadow MD5=x SIZE=1 FORMAT=qcow2"
    market(zone)
    app = zone(
        ALICE, "one.marketapp.allocate", parse(f"NAME=a ORIGIN_ID={ready(zone)} {mine}"), 100
    )
    finish(zone, app)
    zone(ALICE, "one.marketapp.update", app, parse(f"{mine} VERSION=2 DESCRIPTION=new"), 0)
    found = App.load(zone, app)
    assert (found.version, found.description, found.size) == ("2", "new", 10)
    assert "shadow" not in found.body()
    image = allocate(zone, f"FROM_APP={app} PATH=/etc/shadow MD5={'b' * 32}", name="b", caller=BOB)
    origin = open_order(zone, image).order["work"]["origin"]
    assert (origin["path"], origin["safe_addresses"]) == (found.source, [])
    assert origin["reading"] == {"checksums": {"md5": MD5}, "verbatim": True}
    made = Image.load(zone, image)
    assert (made.size, made.template.get("FROM_APP_NAME"), zone.asked[-1][1]["query"]) == (
        *(10, "a", "measure"),
    )


@pytest.mark.parametrize("source", ["/etc/shadow", "file:///etc/shadow", "s3://b/k", "docker://a"])
def test_an_imported_app_with_another_source_is_not_exported(zone, source):
    app = published(zone)
    with zone.draft() as draft:
        draft.edit(App, app).source = source
    with pytest.raises(Failure, match="no HTTP URL"):
        allocate(zone, f"FROM_APP={app}", name="copy", caller=ONEADMIN)


def test_an_export_needs_the_right_and_an_enabled_app(zone):
    app, export = published(zone), ("image.allocate", parse("NAME=b FROM_APP=0"), 1, False)
    zone(ALICE, "one.marketapp.enable", app, False)
    assert "DISABLED, not READY" in refused(zone, BOB, *export)
    zone(ALICE, "one.marketapp.enable", app, True)
    zone(ONEADMIN, "one.market.enable", 100, False)
    assert "is disabled" in refused(zone, BOB, *export)
    zone(ONEADMIN, "one.market.enable", 100, True)
    zone(ALICE, "one.marketapp.lock", app, 1, False)
    assert "USE MARKETPLACEAPP" in refused(zone, BOB, *export)
    zone(ALICE, "one.marketapp.unlock", app)
    zone(ONEADMIN, "one.acl.delrule", 2)
    assert "USE MARKETPLACEAPP" in refused(zone, BOB, *export)
    zone(ALICE, "one.marketapp.chmod", app, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    assert state(zone, zone(BOB, f"one.{export[0]}", *export[1:])) == "LOCKED"


def test_deleting_cancels_the_copy_on_the_host_that_copies(zone):
    app = publish(zone, image := ready(zone), market(zone))
    copy = order(zone, app)
    zone(ONEADMIN, "one.market.update", 100, parse("PUBLIC_DIR=/other"), 1)
    zone(ALICE, "one.marketapp.delete", app)
    removal = order(zone, app)
    assert (removal.target, removal.order["work"]["action"]) == (copy.target, "unpublish")
    assert removal.order["work"]["file"] == copy.order["work"]["file"]
    assert state(zone, image) == "USED"
    finish(zone, app)
    assert (App.load(zone, app), state(zone, image)) == (None, "READY")
    assert not Marketplace.load(zone, 100).marketplaceapps


@pytest.mark.parametrize(("text", "host"), [(WEB, "web"), (S3, "nas")])
def test_an_app_stays_until_its_file_is_gone_or_given_up(zone, text, host):
    app = published(zone, text)
    zone(ALICE, "one.marketapp.delete", app)
    assert order(zone, app).target.host == host
    assert "ADMIN MARKETPLACEAPP" in refused(zone, ALICE, "marketapp.delete", app)
    finish(zone, app, "failed")
    assert "no space" in App.load(zone, app).template.get("ERROR")
    assert "marketplace  100 is not empty." in refused(zone, ONEADMIN, "market.delete", 100)
    zone(ALICE, "one.marketapp.delete", app)
    finish(zone, app, "failed")
    assert App.load(zone, app) is None


def test_an_administrator_stops_waiting_for_a_dead_host(zone):
    app = publish(zone, image := ready(zone), market(zone))
    zone(ONEADMIN, "one.marketapp.delete", app)
    zone(ONEADMIN, "one.marketapp.delete", app)
    assert (App.load(zone, app), order(zone, app), state(zone, image)) == (None, None, "READY")


def test_a_marketplace_can_be_deleted_right_after_its_apps(zone):
    zone(ALICE, "one.marketapp.delete", app := published(zone, S3))
    zone(ONEADMIN, "one.market.delete", 100)
    sent = results.decrypted(new_call(zone, ONEADMIN), order(zone, app).order)
    assert sent["work"]["bucket"]["access_key"] == "the-access-key"
    finish(zone, app)
    assert App.load(zone, app) is None
    assert not zone.rows("SELECT * FROM object_references WHERE relation LIKE 'MARKET%'")


def test_without_any_storage_host_an_object_is_not_left_behind(zone):
    app = published(zone, S3)
    zone(ALICE, "one.image.delete", 0, False)
    zone.decide(results.finish, open_order(zone, 0), {"outcome": "done"})
    configure(zone, 'BRIDGE_LIST=""')
    assert "BRIDGE_LIST=HOST" in refused(zone, ALICE, "marketapp.delete", app)


def test_names_and_owners_change(zone):
    app = published(zone)
    zone(ONEADMIN, "one.market.rename", 100, "store")
    zone(ONEADMIN, "one.market.chmod", 100, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    zone(ALICE, "one.marketapp.rename", app, "tool")
    zone(ONEADMIN, "one.marketapp.chown", app, BOB.uid, -1)
    found = App.load(zone, app)
    assert (found.market, found.name, found.uname) == ("store", "tool", "bob")
    assert Marketplace.load(zone, 100).permissions.mode == 0o640
    change = parse("MARKET_MAD=one")
    assert "while marketplace 100 has apps" in refused(
        zone, ONEADMIN, "market.update", 100, change, 1
    )
    change = parse("STATE=DISABLED")
    assert "onemarket disable 100" in refused(zone, ONEADMIN, "market.update", 100, change, 1)


def test_a_marketplace_of_another_driver_is_kept_disabled(zone):
    with zone.draft() as draft:
        other = draft.insert(Marketplace(name="lxc", market_mad="linuxcontainers"))
        other.template.set("MARKET_MAD", "linuxcontainers")
        app = draft.insert(App(name="alpine", market_id=other.oid, source="lxd://alpine"))
        other.marketplaceapps.add(app.oid)
    assert monitoring.settings(other) is None
    assert "stays disabled" in refused(zone, ONEADMIN, "market.enable", 100, True)
    assert "Delete disabled" in refused(zone, ONEADMIN, "marketapp.delete", 0)
    assert "not permitted" in refused(zone, ONEADMIN, "marketapp.chown", 0, ALICE.uid, -1)
    zone(ONEADMIN, "one.market.update", 100, parse("DESCRIPTION=old"), 0)
    zone(ONEADMIN, "one.market.enable", 100, False)
    assert App.load(zone, 0)
    zone(ONEADMIN, "one.market.delete", 100)
    assert App.load(zone, 0) is None


def test_users_see_all_and_create_nothing_by_default(known):
    prepared(known)
    assert "OpenNebula Public" in known(ALICE, "one.market.info", market(known) - 100, False)
    assert "/srv/apps" in known(ALICE, "one.market.info", 100, False)
    assert "CREATE MARKETPLACEAPP" in refused(known, ALICE, "marketapp.allocate", parse(""), 100)
    assert "MANAGE MARKETPLACE" in refused(known, ALICE, "market.enable", 0, True)


@pytest.mark.parametrize("method", ["market.allocatedb", "marketapp.updatedb", "marketapp.dropdb"])
def test_methods_between_zones_say_why_not(known, method):
    with pytest.raises(Failure, match="federation") as error:
        decided(known, ONEADMIN, f"one.{method}")
    assert error.value.code is Code.ACTION


def test_a_template_is_read_back_and_replaced_as_terraform_does_it(zone):
    extra = "SIGNATURE_VERSION=s3 FORCE_PATH_STYLE=YES AWS=no TOTAL_MB=0 READ_LENGTH=0 ENV=prod"
    oid = market(zone, f"{S3} {extra}")

    def read():
        return Marketplace.parse(zone(ONEADMIN, "one.market.info", oid, False)).template

    assert read() == Template.parse(f"{S3} {extra}")
    (changed := read()).set("BUCKET", "other")
    zone(ONEADMIN, "one.market.update", oid, parse(changed.to_text()), 0)
    assert read() == changed
    assert "-key" not in Marketplace.load(zone, oid).body()
