"""What the page of methods says that a caller needs is what a refusal names."""

import pytest

from oned.model.access.callers import Caller
from oned.model.calls.failures import Code, Failure
from oned.model.calls.registry import Type
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import METHODS, ONEADMIN

STRANGER = Caller(50, 100, "stranger", "lab", frozenset({100}), umask=0o177)
RESTRICTED = [
    name
    for name in METHODS.names()
    if name.startswith("one.")
    and METHODS.get(name).rights
    and name != "one.zone.allocate"  # which no zone but a federation's master has
]

IDS = {
    "user": 2,
    "group": 101,
    "cluster": 100,
    "user_id": 2,
    "group_id": 101,
    "uid": 2,
    "market": 100,
    "market_id": 100,
    "secgroup": 100,
    "secgroup_id": 100,
}
"""Of the objects that are there; the others are 0."""

GIVEN = {"username": "alice", "user": "100000000", "resource": "4400000000", "rights": "1"}


def arguments(method) -> list:
    noun = method.name.split(".")[1]
    found = []
    for parameter in method.parameters:
        if parameter.is_template:
            found.append(TemplateArgument.parse("NAME=a"))
        elif parameter.type is Type.STRING:
            found.append(GIVEN.get(parameter.name, ""))
        elif parameter.type is Type.INT:
            found.append(IDS.get(noun if parameter.name == "id" else parameter.name, 0))
        else:
            found.append(() if parameter.type is Type.INTEGERS else parameter.name != "force")
    return found


def fill(known):
    for name in ("lab", "other"):
        known(ONEADMIN, "one.group.allocate", name)
    known(ONEADMIN, "one.user.allocate", "alice", "secret", "core", ())
    known(ONEADMIN, "one.host.allocate", "node-1", "kvm", "kvm", -1)
    known(ONEADMIN, "one.cluster.allocate", "rack")
    known(ONEADMIN, "one.document.allocate", TemplateArgument.parse("NAME=a"), 7)
    known(ONEADMIN, "one.datastore.update", 1, TemplateArgument.parse("DS_MAD=dummy"), 1)
    known(ONEADMIN, "one.image.allocate", TemplateArgument.parse("NAME=a\nSIZE=1"), 1, False)
    known(ONEADMIN, "one.vn.allocate", TemplateArgument.parse("NAME=a\nVN_MAD=bridge"), -1)
    known(ONEADMIN, "one.vntemplate.allocate", TemplateArgument.parse("NAME=a\nVN_MAD=bridge"))
    known(ONEADMIN, "one.template.allocate", TemplateArgument.parse("NAME=a\nCPU=1\nMEMORY=1"))
    known(ONEADMIN, "one.vm.allocate", TemplateArgument.parse("CPU=1\nMEMORY=1"), False)
    known(ONEADMIN, "one.vmgroup.allocate", TemplateArgument.parse("NAME=a ROLE=[NAME=a]"))
    known(ONEADMIN, "one.vrouter.allocate", TemplateArgument.parse("NAME=a"))
    known(ONEADMIN, "one.secgroup.allocate", TemplateArgument.parse("NAME=a"))
    market = "NAME=a MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv/apps"
    known(ONEADMIN, "one.market.allocate", TemplateArgument.parse(market))
    app = "NAME=a TYPE=VMTEMPLATE ORIGIN_ID=-1"
    known(ONEADMIN, "one.marketapp.allocate", TemplateArgument.parse(app), 100)
    known(ONEADMIN, "one.backupjob.allocate", TemplateArgument.parse("NAME=a"))
    hook = "NAME=a\nTYPE=api\nCALL=one.vm.action\nCOMMAND=a"
    known(ONEADMIN, "one.hook.allocate", TemplateArgument.parse(hook))
    for rule in known.rules.rules:  # by which groups see zones, hosts, networks and datastores
        known(ONEADMIN, "one.acl.delrule", rule.oid)


@pytest.fixture
def filled(known):
    known.fill(lambda: fill(known))
    return known


@pytest.mark.parametrize("name", RESTRICTED)
def test_a_refusal_names_what_is_declared(filled, name):
    method = METHODS.get(name)
    with pytest.raises(Failure) as refused:
        filled(STRANGER, name, *arguments(method))
    assert refused.value.code is Code.AUTHORIZATION
    for right in method.rights:
        assert right in refused.value.text


def test_others_are_for_everybody():
    free = {
        name for name in METHODS.names() if name.startswith("one.") and not METHODS.get(name).rights
    }
    lists = {name for name in free if "pool.info" in name or name.endswith("quota.info")}
    lists |= {f"one.vmpool.{name}" for name in ("accounting", "monitoring", "showback")}
    lists.add("one.hostpool.monitoring")
    refused = {
        f"one.zone.{name}" for name in ("replicate", "voterequest", "fedreplicate", "updatedb")
    }
    refused |= {name for name in free if name.startswith("one.market") and name.endswith("db")}
    refused |= {"one.system.sql", "one.system.sqlquery"}
    others = {"one.system.version", "one.system.config", "one.zone.level", "one.user.logout"}
    lists.add("one.zone.audit")
    assert free - lists - refused == others
