"""A zone with an object of each kind, and arguments with which any method finds its own."""

from oned.model.calls.registry import Type
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ONEADMIN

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
    known(ONEADMIN, "one.user.allocate", "alice", "a-secret", "core", ())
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
