"""Every deletion knows what uses its object: it refuses or warns, and reveals no hidden object."""

import re

import pytest

from oned.model.access.acl import ObjectType
from oned.model.access.callers import Caller
from oned.model.calls.failures import Failure
from oned.model.common import dependents, weak_references
from oned.model.common.weak_references import ById
from oned.model.pools.objects import MODELS
from oned.model.tables import counters
from oned.resources.catalogue import TABLES
from oned.resources.templates.vm_templates import VmTemplate
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.inventory import CAPACITY, Inventory
from tests.oned.resources.support.scheduling_zone import parse

BOB = Caller(3, 1, "bob", "users", frozenset({1}), umask=0o177)
RANGE = "AR=[TYPE=ETHER, SIZE=8]"
MARKET = "MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv/apps"

OBJECTS = (
    ("group", "group", "unowning"),
    ("user", "user", "ann", "a-secret", "core", (1, "{group}")),
    ("group", "owning", "owning"),
    ("user", "owner", "owner", "a-secret", "core", ()),
    ("zone", "zone", "far"),
    ("vdc", "vdc", "NAME=vdc", -1),
    ("cluster", "cluster", "named"),
    ("cluster", "filled", "filled"),
    ("host", "host", "node", "dummy", "dummy", "{filled}"),
    ("datastore", "system", "NAME=disks TYPE=SYSTEM_DS TM_MAD=dummy", "{filled}"),
    ("datastore", "vault", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy TM_MAD=-", -1),
    ("datastore", "store", "NAME=store DS_MAD=dummy TM_MAD=dummy COMPATIBLE_SYS_DS={system}", -1),
    ("image", "image", "NAME=named SIZE=1 TYPE=DATABLOCK", "{store}", False),
    ("image", "disk", "NAME=attached SIZE=1 TYPE=DATABLOCK", "{store}", False),
    ("datastore", "files", "NAME=kernels TYPE=FILE_DS DS_MAD=dummy TM_MAD=dummy", -1),
    ("image", "kernel", "NAME=kernel TYPE=KERNEL PATH=/var/tmp/a", "{files}", False),
    ("secgroup", "secgroup", "NAME=named"),
    ("secgroup", "of_net", "NAME=of-network"),
    ("secgroup", "of_range", "NAME=of-range"),
    ("secgroup", "of_nic", "NAME=of-nic"),
    ("vn", "vn", "NAME=named VN_MAD=fw AR=[TYPE=ETHER, SIZE=8, SECURITY_GROUPS={of_range}]", -1),
    ("vn", "leased", f"NAME=leased VN_MAD=fw {RANGE}", -1),
    ("vn", "routed", f"NAME=routed VN_MAD=fw {RANGE}", -1),
    ("vn", "parent", f"NAME=parent VN_MAD=fw SECURITY_GROUPS={{of_net}} {RANGE}", "{filled}"),
    ("secgroup", "rules", "NAME=rules RULE=[PROTOCOL=TCP, RULE_TYPE=inbound, NETWORK_ID={vn}]"),
    ("vmgroup", "vmgroup", "NAME=g ROLE=[NAME=r, HOST_AFFINED={host}]"),
    ("vmgroup", "apart", "NAME=h ROLE=[NAME=r, HOST_ANTI_AFFINED={host}]"),
    (
        "template",
        "template",
        (
            "NAME=t DISK=[IMAGE_ID={image}] NIC=[NETWORK_ID={vn}, SECURITY_GROUPS={secgroup}]"
            ' VMGROUP=[VMGROUP_ID={vmgroup}, ROLE=r] OS=[KERNEL_DS="$FILE[IMAGE_ID={kernel}]"]'
        ),
    ),
    (
        "vntemplate",
        "vntemplate",
        (
            "NAME=t VN_MAD=fw CLUSTER_IDS={cluster} SECURITY_GROUPS={secgroup}"
            " AR=[TYPE=ETHER, SIZE=1, SECURITY_GROUPS={rules}]"
        ),
    ),
    (
        "vm",
        "vm",
        (
            f"{CAPACITY} DISK=[IMAGE_ID={{disk}}] VMGROUP=[VMGROUP_ID={{vmgroup}}, ROLE=r]"
            " NIC=[NETWORK_ID={leased}, SECURITY_GROUPS={of_nic}]"
        ),
        True,
    ),
    (
        "vrouter",
        "vrouter",
        (
            "NAME=r TEMPLATE_ID={template}"
            " NIC=[NETWORK_ID={routed}, FLOATING_IP=YES, SECURITY_GROUPS={secgroup}]"
        ),
    ),
    ("backupjob", "backupjob", "NAME=j DATASTORE_ID={vault}"),
    ("document", "document", "NAME=d", 7),
    ("market", "market", f"NAME=m {MARKET}"),
    ("marketapp", "marketapp", "NAME=a TYPE=VMTEMPLATE ORIGIN_ID=-1", "{market}"),
    ("hook", "hook", "NAME=h TYPE=api CALL=one.vm.action COMMAND=a"),
)
"""The noun, a label, and the arguments of ``allocate``, in which a label stands for its ID."""

LINKS = (
    ("vn.reserve", "{parent}", "NAME=reserved SIZE=1"),
    ("document.chown", "{document}", "{owner}", "{owning}"),
    ("vdc.addgroup", "{vdc}", "{owning}"),
    ("vdc.addcluster", "{vdc}", 0, "{cluster}"),
    ("vdc.addhost", "{vdc}", 0, "{host}"),
    ("vdc.addvnet", "{vdc}", 0, "{vn}"),
    ("vdc.adddatastore", "{vdc}", 0, "{vault}"),
    ("vdc.addcluster", "{vdc}", "{zone}", 0),
    ("group.addadmin", "{group}", "{user}"),
)

HISTORY = {"pool_control", "object_tasks"}
"""The tables that may mention a deleted object, because they say what has been."""
CHOICES = re.compile(r"<(AUTOMATIC_DS_REQUIREMENTS|COMPATIBLE_SYS_DS)>.*?</\1>")
"""A VM's copy of the system datastores that it may use. The scheduler skips a missing one."""


class Cloud(Inventory):
    """Objects of every kind that use each other. Their IDs occur nowhere by chance."""

    def __init__(self) -> None:
        super().__init__()
        self.ids, self.models = {}, {}
        for number, model in enumerate(MODELS.values()):
            self.write([counters.raise_to(model.KIND.table, 731_000 + 100 * number)])
        for noun, label, *arguments in OBJECTS:
            oid = self.ids[label] = self._call(f"{noun}.allocate", arguments)
            self.models[label] = list(MODELS.values())[(oid - 731_000) // 100]
            if noun == "image":
                storage_zone.finish(self, oid, format="raw", size_mb=1)
        for method, *arguments in LINKS:
            self._call(method, arguments)

    def _call(self, name, arguments):
        if name == "zone.allocate":  # That needs a federation.
            with self.draft() as draft:
                return draft.insert(MODELS[ObjectType.ZONE](name=arguments[0])).oid
        method = METHODS.get(f"one.{name}")
        values = [self._filled(it) for it in arguments]
        typed = zip(method.parameters, values, strict=False)
        return self(ONEADMIN, method.name, *(parse(v) if it.is_template else v for it, v in typed))

    def _filled(self, argument):
        if isinstance(argument, tuple):
            return tuple(map(self._filled, argument))
        if not isinstance(argument, str):
            return argument
        text = argument.format_map(self.ids)
        return int(text) if text.isdecimal() else text

    def mentions(self, oid) -> set[tuple[str, int]]:
        """Return the table and first column of each row that has this ID anywhere."""
        tables = {it.name for it in TABLES} | {it.KIND.table for it in MODELS.values()}
        return {
            (table, row[0])
            for table in tables - HISTORY
            for row in self.rows(f"SELECT * FROM {table}")
            if re.search(
                rf"(?<![0-9a-f]){oid}(?![0-9a-f])",
                CHOICES.sub("" if table == "vm_pool" else r"\g<0>", str(row)),
            )
        }


def delete(zone, noun, oid, caller=ONEADMIN) -> str:
    """Delete an object, and return the warnings."""
    call = new_call(zone, caller, f"one.{noun}.delete")
    method = METHODS.get(call.method)
    method.handler(call, *method.bind([oid]))
    zone.write(call.changes)
    return " ".join(call.warnings)


@pytest.mark.parametrize(("noun", "label"), [it[:2] for it in OBJECTS if it[0] != "vm"])
def test_a_deletion_leaves_no_reference_that_is_not_declared(noun, label):
    cloud = Cloud()
    oid = cloud.ids[label]
    uses = cloud.decide(dependents.find, cloud.models[label].load(cloud, oid))
    described = [cloud.decide(dependents.describe, [use]) for use in uses]
    if any(use.dependency.refusal for use in uses):
        with pytest.raises(Failure, match="Cannot delete"):
            delete(cloud, noun, oid)
        return
    said = delete(cloud, noun, oid)
    if noun == "image":
        storage_zone.finish(cloud, oid)
    declared = {(use.dependency.model.KIND.table, it) for use in uses for it in use.ids}
    assert cloud.mentions(oid) == declared
    assert all(phrase in said for phrase in described)


def test_that_cloud_has_every_kind_and_every_reference_by_id():
    cloud = Cloud()
    assert set(cloud.models.values()) == set(MODELS.values())
    deleting = {
        name.split(".")[1] for name in METHODS.names() if re.fullmatch(r"one\.\w+\.delete", name)
    }
    assert deleting <= {noun for noun, *_ in OBJECTS}
    for model, references in weak_references.DECLARED.items():
        bodies = [body for (body,) in cloud.rows(f"SELECT body FROM {model.KIND.table}")]
        for reference in references:
            if isinstance(reference, ById):
                assert any(reference.keys(model.KIND, body) for body in bodies), reference


@pytest.mark.parametrize(
    ("noun", "label", "reason"),
    [
        ("secgroup", "of_net", "used by 2 networks (parent and reserved)"),
        ("secgroup", "of_range", "used by 1 network (named)"),
        ("secgroup", "of_nic", "has VMs using it"),
        ("vn", "leased", "used by 1 VM"),
        ("vn", "routed", "used by 1 router (r ["),
        ("vn", "parent", "used by 1 network (reserved)"),
        ("user", "owner", "still owns 1 document (d ["),
        ("group", "owning", "still owns 1 document (d ["),
        ("group", "group", "It has 1 user (ann)"),
        ("market", "market", "It has 1 app (a)"),
        ("cluster", "filled", "contains 1 hosts (node)"),
        ("datastore", "store", "2 images (named and attached)"),
    ],
)
def test_a_refusal_names_the_dependents(noun, label, reason):
    cloud = Cloud()
    with pytest.raises(Failure, match=re.escape(reason)):
        delete(cloud, noun, cloud.ids[label])


def template(inventory, name, text, caller=ALICE) -> int:
    return inventory(caller, "one.template.allocate", parse(f"NAME={name} {text}"))


@pytest.mark.parametrize(
    ("text", "caller", "is_use"),
    [
        ("DISK=[IMAGE_ID=0]", ALICE, True),
        ("DISK=[IMAGE=linux]", ALICE, True),
        ("DISK=[IMAGE=linux, IMAGE_UNAME=alice]", BOB, True),
        ('CONTEXT=[FILES_DS="$FILE[IMAGE=linux]"]', ALICE, True),
        ("DISK=[IMAGE=linux]", BOB, False),
        ("DISK=[IMAGE=linux, IMAGE_ID=1]", ALICE, False),
        ("DISK=[IMAGE_ID=10] IMAGE_ID=0 NOTE=linux", ALICE, False),
    ],
)
def test_a_template_uses_the_image_that_its_reference_means(inventory, text, caller, is_use):
    template(inventory, "web", text, caller)
    assert ("1 template" in delete(inventory, "image", 0, ALICE)) == is_use


def test_hidden_dependents_are_counted_but_not_named(inventory):
    for number in range(40):
        template(inventory, f"secret-{number}", "DISK=[IMAGE_ID=0]", BOB)
    template(inventory, "mine", "DISK=[IMAGE_ID=0]")
    said = delete(inventory, "image", 0, ALICE)
    assert said == "The image linux is still used by 41 templates (mine and 40 more)"


def test_no_template_is_parsed_to_find_those_that_name_an_object(inventory, monkeypatch):
    for number in range(3):
        template(inventory, f"t{number}", f"DISK=[IMAGE_ID={number}] NOTE=linux")
    monkeypatch.setattr(VmTemplate, "parse", None)
    monkeypatch.setattr(weak_references, "parse_stored", None)
    assert delete(inventory, "image", 0).endswith("1 template (t0)")


@pytest.mark.parametrize(("owner", "is_refused"), [(0, True), (2, True), (3, False)])
def test_another_tenants_network_does_not_keep_a_security_group(inventory, owner, is_refused):
    group = inventory(ALICE, "one.secgroup.allocate", parse("NAME=ssh"))
    network = inventory.network(f"NAME=office VN_MAD=fw SECURITY_GROUPS={group}")
    inventory(ONEADMIN, "one.vn.chown", network, owner, min(owner, 1))
    if is_refused:
        with pytest.raises(Failure, match="used by 1 network"):
            delete(inventory, "secgroup", group, ALICE)
    else:
        assert "still used by 1 network" in delete(inventory, "secgroup", group, ALICE)
        assert "which does not exist" in inventory(ONEADMIN, "one.vn.info", network, False)


def test_a_user_can_be_deleted_while_the_last_objects_are(inventory):
    for image in range(3):
        with pytest.raises(Failure, match=f"still owns {3 - image} image"):
            delete(inventory, "user", ALICE.uid)
        delete(inventory, "image", image)
    assert delete(inventory, "user", ALICE.uid) == ""


def test_administrators_cannot_disable_or_delete_their_own_account(inventory):
    admin = Caller(3, 0, "bob", "oneadmin", frozenset({0}), umask=0o177)
    for method, *arguments in (("enable", False), ("delete",)):
        with pytest.raises(Failure, match="your own account"):
            inventory(admin, f"one.user.{method}", admin.uid, *arguments)
