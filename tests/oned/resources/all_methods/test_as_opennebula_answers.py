"""Where clients would notice that another daemon answers: texts, templates, tokens, VLAN rules."""

import pytest

from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.clusters import Cluster
from oned.resources.documents import Document
from oned.resources.hosts import Host
from tests.oned.resources.support.decisions import ALICE, ONEADMIN


@pytest.fixture
def alice(known):
    return known(ONEADMIN, "one.user.allocate", "alice", "a-secret", "core", ())


@pytest.mark.parametrize("how", [0, 1])
def test_the_last_attribute_counts_for_users_and_clusters_alone(known, alice, how):
    given = TemplateArgument.parse('A=1 A=[X=2] A=3 NOTE="x"')
    group = known(ONEADMIN, "one.group.allocate", "lab")
    document = known(ONEADMIN, "one.document.allocate", TemplateArgument.parse("NAME=a"), 7)
    for noun, model, oid, count in (
        *(("user", User, alice, 1), ("cluster", Cluster, 0, 1)),
        *(("group", Group, group, 3), ("document", Document, document, 3)),
    ):
        known(ONEADMIN, f"one.{noun}.update", oid, given, how)
        values = model.load(known, oid).template.values("A")
        assert (len(values), values[-1]) == (count, "3"), noun


def test_a_document_needs_no_name(known):
    for oid, text in enumerate(("A=1", 'NAME="" A=1', 'NAME="web/app: 1"')):
        assert known(ALICE, "one.document.allocate", TemplateArgument.parse(text), 7) == oid
    assert known(ALICE, "one.document.clone", 0, "") == 3
    names = [Document.load(known, oid).name for oid in range(4)]
    assert names == ["document-0", "document-1", "web/app: 1", "document-3"]


def test_a_renewed_token_keeps_its_group(known, alice):
    def tokens():
        return [(each.token, each.egid, each.expires) for each in User.load(known, alice).tokens]

    def login(token, period, *egid):
        return known(ONEADMIN, "one.user.login", "alice", token, period, *egid or (-1,))

    login("mine-word", 10, 1)
    ((_, _, first),) = tokens()
    assert login("mine-word", 100) == "mine-word"
    assert tokens() == [("mine-word", 1, first + 90)]
    login("here-word", -1, 1)
    assert [token for token, *_ in tokens()] == ["here-word", "mine-word"]


def test_an_update_names_other_drivers(known):
    host = known(ONEADMIN, "one.host.allocate", "node-1", "kvm", "kvm", -1)
    known(ONEADMIN, "one.host.update", host, TemplateArgument.parse("VM_MAD=lxc"), 0)
    loaded = Host.load(known, host)
    assert (loaded.im_mad, loaded.vm_mad, loaded.template.get("IM_MAD")) == ("kvm", "lxc", "kvm")


def vlans(known, group, text) -> str:
    known(ONEADMIN, "one.group.vlan", group, TemplateArgument.parse(text))
    shown = known(ONEADMIN, "one.group.info", group, False)
    return shown[shown.index("<VLAN_RULES>") : shown.index("<DEFAULT_GROUP_QUOTAS>")]


def test_vlan_rules_of_a_group(known):
    group = known(ONEADMIN, "one.group.allocate", "lab")
    rules = vlans(known, group, 'RULE=[ID="5,100-200",SCOPE="cvlan",TYPE="x"] OTHER="1"')
    assert rules == (
        f"<VLAN_RULES><ID><![CDATA[{group}]]></ID><RULE><ID><![CDATA[5,100-200]]></ID>"
        "<SCOPE><![CDATA[CVLAN]]></SCOPE><VNTEMPLATE><![CDATA[-1]]></VNTEMPLATE></RULE>"
        "</VLAN_RULES>"
    )
    assert "RULE" not in vlans(known, group, "").removeprefix("<VLAN_RULES>").partition("</V")[0]
    known(ONEADMIN, "one.group.delete", group)
    assert known.rows("SELECT * FROM group_vlans") == []


def test_default_quotas_show_what_is_used(known):
    shown = known(ONEADMIN, "one.userquota.update", TemplateArgument.parse('VM=[VMS="9"]'))
    assert "<VMS><![CDATA[9]]></VMS><VMS_USED><![CDATA[0]]></VMS_USED></VM>" in shown


@pytest.mark.parametrize(
    ("rule", "text"),
    [
        ('SCOPE="ANY"', "Missing ID in rule."),
        ('ID="a",SCOPE="ANY"', "Invalid ID specification."),
        ('ID="5"', "Wrong SCOPE in rule."),
        ('ID="5",SCOPE="ANY",VNTEMPLATE="1-"', "Invalid VNTEMPLATE specification."),
    ],
)
def test_vlan_rules_that_are_none(known, rule, text):
    with pytest.raises(Failure) as refused:
        vlans(known, 1, f"RULE=[{rule}]")
    assert (refused.value.code, refused.value.text) == (Code.ACTION, text)


@pytest.mark.parametrize(
    ("call", "object_id"),
    [
        (("one.group.delete", 1), -1),
        (("one.group.delete", 7), 7),
        (("one.group.delete", -5), -5),
        (("one.user.login", "nobody", "", 1, -1), -1),
    ],
)
def test_a_failure_has_an_object_where_there_is_none(known, call, object_id):
    with pytest.raises(Failure) as refused:
        known(ONEADMIN, *call)
    assert refused.value.object_id == object_id
