"""Quotas have a limited number of items, and a list's chunks count what other tables add."""

import pytest
from lxml import etree

from oned.api import listings
from oned.model.accounts import quotas
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.usage_rows import USAGE, Used
from oned.model.pools.reference_sets import REFERENCES, Reference
from tests.oned.resources.support.decisions import ONEADMIN, Known

parse = TemplateArgument.parse
USERS = range(2, 8)


@pytest.fixture
def known():
    made = Known()
    for uid in USERS:
        made(ONEADMIN, "one.user.allocate", f"u{uid}", "a-secret", "core", ())
    return made


def images(ids, limit=1):
    return parse(" ".join(f"IMAGE=[ID={it}, RVMS={limit}]" for it in ids))


@pytest.mark.parametrize("call", ["user.quota 2", "group.quota 1", "userquota.update"])
def test_calls_cannot_add_up_to_more_items_than_the_limit(known, call):
    method, *oid = call.split()

    def limit(given):
        return known(ONEADMIN, f"one.{method}", *map(int, oid), given)

    half = quotas.ITEMS_MAX // 2
    limit(images(range(half)))
    limit(images(range(half, 2 * half)))
    limit(parse("VM=[VMS=1]"))
    with pytest.raises(Failure, match="limits for 2048 datastores"):
        limit(parse("NETWORK=[ID=0, LEASES=1]"))


def test_quotas_that_were_stored_above_the_limit_stay_usable(known, monkeypatch):
    known(ONEADMIN, "one.user.quota", 2, images(range(9)))
    monkeypatch.setattr(quotas, "ITEMS_MAX", 4)
    known(ONEADMIN, "one.user.quota", 2, images([0], 7))
    known(ONEADMIN, "one.user.quota", 2, parse("VM=[VMS=1]"))
    known(ONEADMIN, "one.user.quota", 2, images([1], -1))
    with pytest.raises(Failure, match="at most"):
        known(ONEADMIN, "one.user.quota", 2, images([1]))
    shown = etree.fromstring(known(ONEADMIN, "one.user.info", 2, False))
    assert shown.xpath("IMAGE_QUOTA/IMAGE/RVMS/text()") == ["7", *"1" * 7]
    known(ONEADMIN, "one.user.delete", 2)


def limits(known):
    for uid in USERS:
        known(ONEADMIN, "one.user.quota", uid, images(range(1000)))
    return "userpool.info", "IMAGE"


def usage(known):
    for uid in USERS:
        known(ONEADMIN, "one.user.quota", uid, parse("VM=[VMS=1]"))
        known.write(USAGE.insert(Used("user_quotas", uid, "IMAGE", it, 1)) for it in range(1000))
    return "userpool.info", "IMAGE"


def vlans(known):
    for uid in USERS:
        gid = known(ONEADMIN, "one.group.allocate", f"g{uid}")
        known(ONEADMIN, "one.group.vlan", gid, parse("RULE=[ID=1, SCOPE=ANY] " * 1000))
    return "grouppool.info", "RULE"


def members(known):
    for uid in USERS:
        gid = known(ONEADMIN, "one.group.allocate", f"g{uid}")
        known.write(REFERENCES.insert(Reference("GROUP/USERS", gid, it)) for it in range(8000))
    return "grouppool.info", "USERS[count(ID) > 99]/ID[position() <= 1000]"


@pytest.mark.parametrize("fill", [limits, usage, vlans, members])
def test_objects_with_much_in_other_tables_are_rendered_one_at_a_time(known, fill):
    method, path = fill(known)
    listing = known(ONEADMIN, f"one.{method}")
    parts = list(listings.read(listing, known))
    assert max(map(len, parts)) < sum(map(len, parts)) / (len(USERS) - 1)
    assert len(etree.fromstring("".join(parts)).xpath(f"//{path}")) == 1000 * len(USERS)
    first, is_whole = listings.first_rows(known, listing)
    assert (len(first), is_whole) == (1, False)
