"""Calls that third-party clients make, and the form of the answers that they read."""

import pytest
from lxml import etree

from oned.cli.declare.parameters import megabytes
from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image
from oned.resources.vms.network import security
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

BACKUPS = "NAME=backups TYPE=BACKUP_DS DS_MAD=dummy TM_MAD=dummy"


def test_terraform_sends_the_format_of_a_datablock_after_creating_it(inventory):
    empty = TemplateArgument.parse("NAME=empty TYPE=DATABLOCK SIZE=128")
    oid = inventory(ALICE, "one.image.allocate", empty, 1, False)
    inventory.imported(oid, "raw")
    inventory(
        ALICE, "one.image.update", oid, TemplateArgument.parse("DRIVER=qcow2 FORMAT=qcow2"), 1
    )
    template = Image.load(inventory, oid).template
    assert template.get("FORMAT") == "qcow2"
    assert template.get("WARNING") == "FORMAT has no effect after creation: the file stays raw."
    assert inventory.vm(f"DISK=[IMAGE_ID={oid}]").spec.vector("DISK")["DRIVER"] == "raw"


def test_a_deployed_vm_names_its_transfer_driver(inventory):
    vm = inventory.vm()
    inventory(ONEADMIN, "one.vm.deploy", vm.oid, 0, False, -1, "")
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    assert shown.findtext("TEMPLATE/TM_MAD_SYSTEM") == "local"


def test_users_see_no_credentials_in_the_configuration(inventory):
    inventory.config = parse_config("DB=[PASSWORD=s3cret] API_TOKEN=s3cret S3=[ACCESS_KEY=s3cret]")
    assert inventory(ONEADMIN, "one.system.config").count("s3cret") >= 3
    shown = inventory(ALICE, "one.system.config")
    assert "s3cret" not in shown
    masked = etree.fromstring(shown).xpath("//*[text()='***'][not(parent::DB)]")
    assert [node.tag for node in masked] == ["API_TOKEN", "ACCESS_KEY"]


def test_a_size_option_is_rounded_with_a_warning(capsys):
    assert [megabytes("0.5g"), megabytes("0.1g")] == [512, 102]
    assert capsys.readouterr().err == "Warning: 0.1g is rounded down to 102 MB.\n"


def test_the_short_vm_pool_has_the_order_of_the_schema(inventory):
    inventory.vm("GRAPHICS=[TYPE=VNC] NIC=[NETWORK_ID=0] DISK=[IMAGE_ID=0] VCPU=2")
    pool = inventory(ALICE, "one.vmpool.info", -2, -1, -1, -1, "")
    shown = etree.fromstring(pool.show(inventory.rows(*pool.chosen.objects())))
    names = [child.tag for child in shown.find("TEMPLATE")]
    assert names == ["CPU", "MEMORY", "VCPU", "DISK", "NIC", "GRAPHICS"]


def test_a_backup_datastore_takes_no_other_images(inventory):
    oid = inventory(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(BACKUPS), -1)
    shown = etree.fromstring(inventory(ONEADMIN, "one.datastore.info", oid, False))
    assert shown.findtext("TYPE") == "3"
    image = TemplateArgument.parse("NAME=empty TYPE=DATABLOCK SIZE=1")
    with pytest.raises(Failure, match="only be allocated in a files or image datastore"):
        inventory(ONEADMIN, "one.image.allocate", image, oid, True)
    for driver in ("fs", "interactive"):
        with pytest.raises(Failure, match="BACKUP_DS takes restic, rsync, dummy"):
            inventory(
                ONEADMIN, "one.datastore.update", oid, TemplateArgument.parse(f"DS_MAD={driver}"), 1
            )


def test_terraform_adds_context_items_in_a_second_vector(inventory):
    vm = inventory.vm("CONTEXT=[A=1, B=1]")
    sent = TemplateArgument.parse("CONTEXT=[A=1, B=1] CONTEXT=[B=2, C=2]")
    inventory(ALICE, "one.vm.updateconf", vm.oid, sent, 0)
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    assert [shown.findtext(f"TEMPLATE/CONTEXT/{key}") for key in "ABC"] == ["1", "2", "2"]


def test_a_resize_to_the_default_of_one_vcpu_is_shown(inventory):
    vm = inventory.vm()
    assert "VCPU" not in vm.spec
    inventory(ALICE, "one.vm.resize", vm.oid, TemplateArgument.parse("VCPU=1"), True)
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    assert shown.findtext("TEMPLATE/VCPU") == "1"


def test_unleased_ipv6_items_are_shown_but_not_usable(inventory):
    static = "AR=[TYPE=IP6_STATIC, IP6=fd00::7, PREFIX_LENGTH=64, SIZE=4]"
    text = TemplateArgument.parse(f"NAME=six VN_MAD=fw FILTER_IP_SPOOFING=YES {static}")
    oid = inventory(ONEADMIN, "one.vn.allocate", text, -1)
    vm = inventory.vm(f"CONTEXT=[NETWORK=YES] NIC=[NETWORK_ID={oid}, IP6_GLOBAL=2001:0db8::3]")
    shown = etree.fromstring(inventory(ALICE, "one.vm.info", vm.oid, False))
    assert shown.findtext("TEMPLATE/NIC/IP6_GLOBAL") == "2001:0db8::3"
    assert shown.findtext("TEMPLATE/CONTEXT/ETH0_IP6") == "fd00::7"
    ports = security.ports(new_call(inventory, ONEADMIN), vm)
    assert "fd00::7" in ports
    assert "2001:" not in ports
