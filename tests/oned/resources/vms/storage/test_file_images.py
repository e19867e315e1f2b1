"""Kernels, initrds and context files, from a file datastore to a VM's boot order."""

import pytest
from lxml import etree

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import (
    BOB,
    allocate,
    configure,
    open_order,
    ready,
    state,
)

FILES = {"vmlinuz": "KERNEL", "initrd": "RAMDISK", "init.sh": "CONTEXT", '"a b"': "CONTEXT"}
KERNEL, INITRD, SCRIPT, OTHER = range(3, 7)
BOOT = f'KERNEL_DS="$FILE[IMAGE=vmlinuz]", INITRD_DS="$FILE[IMAGE_ID={INITRD}]"'


@pytest.fixture
def zone(inventory):
    configure(inventory, "BRIDGE_LIST=files", 2)
    for name, kind in FILES.items():
        ready(inventory, f"PATH=/var/tmp/a TYPE={kind}", name=name, datastore=2)
    return inventory


def context(files):
    return f'CONTEXT=[FILES_DS="{files}"]'


def on_cd(zone, oid):
    machine = zone.work(Vm.load(zone, oid))["machine"]
    return [it["name_on_cd"] for it in machine.get("files", ()) if it["name_on_cd"]]


def test_a_vm_boots_its_kernel_and_holds_it_until_it_ends(zone):
    vm = zone.vm(f'OS=[{BOOT}, ROOT=vda1, KERNEL_CMD="ro <x>"] {context("$FILE[IMAGE=init.sh]")}')
    boot, source = zone.work(vm), Image.load(zone, SCRIPT).source
    system, directory = etree.fromstring(boot["xml"]).find("os"), boot["machine"]["directory"]
    assert [system.findtext(tag) for tag in ("kernel", "initrd", "cmdline")] == [
        *(f"{directory}/kernel", f"{directory}/initrd", "root=/dev/vda1 ro <x>")
    ]
    assert boot["context"]["FILES_DS"] == f"{source}:'init.sh' "
    assert boot["machine"]["files"][2]["source"] == {"host": "files", "path": source}
    with pytest.raises(Failure, match="1 VMs using it"):
        zone(ALICE, "one.image.delete", KERNEL, False)
    zone(ALICE, "one.vm.action", "terminate", vm.oid)
    assert {state(zone, oid) for oid in (KERNEL, INITRD, SCRIPT)} == {"READY"}


@pytest.mark.parametrize(
    "files",
    [
        '$FILE[IMAGE=\\"init.sh\\", IMAGE_UNAME=\\"alice\\"] $FILE[IMAGE=\\"a b\\",IMAGE_UID=2]',
        f"\r\n $file[ image_id = {SCRIPT} ],\n$FILE[IMAGE='a b']$FILE[IMAGE=init.sh] ",
    ],
)
def test_files_are_named_as_people_write_them(zone, files):
    assert on_cd(zone, zone.vm(context(files)).oid) == ["init.sh", "a b"]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (context("init.sh"), "Write .FILE"),
        (context("/var/lib/one/datastores/2/x:'init.sh'"), "Write .FILE"),
        (context("$FILE[IMAGE=init.sh, OWNER=bob]"), "Write .FILE"),
        (context("$FILE[IMAGE=linux]"), "type CONTEXT, but image 0 is OS"),
        (context("$FILE[IMAGE=init.sh]" * 33), "32 context files"),
        ('OS=[KERNEL_DS="$FILE[IMAGE=vmlinuz] $FILE[IMAGE=vmlinuz]"]', "Only one FILE"),
        ('OS=[INITRD_DS="$FILE[IMAGE=initrd]"]', "need OS/KERNEL"),
        ("OS=[KERNEL=/boot/vmlinuz]", "restricted attribute OS/KERNEL"),
        ('OS=[KERNEL_DS="$FILE[IMAGE=vmlinuz]", INITRD=/boot/a]', "restricted attribute OS/INITRD"),
        ("DISK=[IMAGE=vmlinuz]", "cannot be used as a DISK"),
    ],
    ids=lambda text: text[:50],
)
def test_a_wrong_reference_is_refused(zone, text, reason):
    with pytest.raises(Failure, match=reason):
        zone.vm(text)


def test_a_file_needs_the_right_to_use_it(zone):
    with pytest.raises(Failure, match="USE IMAGE"):
        zone.vm(context(f"$FILE[IMAGE_ID={SCRIPT}]"), BOB)
    forged = f"FILE_IMAGE=[USE=KERNEL, IMAGE_ID={KERNEL}] OS=[KERNEL_DS_ID={KERNEL}, KERNEL=NO]"
    boot = zone.work(zone.vm(forged, BOB))
    assert ("files" in boot["machine"], "<kernel>" in boot["xml"]) == (False, False)


def test_only_an_administrators_template_names_a_file_of_the_host(zone):
    text = "NAME=direct CPU=1 MEMORY=64 OS=[KERNEL=/boot/vmlinuz]"

    def instantiate(owner, caller, extra=""):
        oid = zone(owner, "one.template.allocate", TemplateArgument.parse(text))
        zone(ONEADMIN, "one.template.chmod", oid, 1, 1, 0, 0, 0, 0, 1, 0, 0, False)
        given = TemplateArgument.parse(extra)
        return Vm.load(zone, zone(caller, "one.template.instantiate", oid, "", True, given, False))

    assert "<kernel>/boot/vmlinuz<" in zone.work(instantiate(ONEADMIN, ALICE))["xml"]
    with pytest.raises(Failure, match="OS/KERNEL"):
        instantiate(ALICE, ONEADMIN)
    with pytest.raises(Failure, match="OS/KERNEL"):
        zone(
            BOB,
            "one.template.instantiate",
            0,
            "",
            True,
            TemplateArgument.parse("OS=[KERNEL=/a]"),
            False,
        )


def test_a_vm_waits_for_a_file_that_is_copied(zone):
    oid = allocate(zone, "PATH=/var/tmp/a.gz TYPE=CONTEXT", datastore=2)
    assert open_order(zone, oid).order["work"]["origin"]["reading"] == {"verbatim": True}
    assert zone.vm(context("$FILE[IMAGE=disk]")).lifecycle_state.name == "CLONING"


def test_names_and_sizes_must_fit_the_cd(zone):
    ready(zone, "PATH=/a TYPE=CONTEXT", name="Context.sh", datastore=2)
    with pytest.raises(Failure, match="already has a file"):
        zone.vm(context("$FILE[IMAGE=Context.sh]"))
    zone.answers["stat"]["size_mb"] = 1025
    ready(zone, "PATH=/a TYPE=CONTEXT", datastore=2)
    with pytest.raises(Failure, match="1024 MB at most"):
        zone.vm(context("$FILE[IMAGE=disk]"))


def test_files_and_disks_stay_apart(zone):
    for method, arguments, reason in (
        ("chtype", (KERNEL, "OS"), "incompatible type"),
        ("chtype", (0, "CONTEXT"), "incompatible type"),
        ("persistent", (KERNEL, True), "read-only"),
        ("clone", (KERNEL, "copy", 1), "cannot be cloned"),
    ):
        with pytest.raises(Failure, match=reason):
            zone(ALICE, f"one.image.{method}", *arguments)
    with pytest.raises(Failure, match="cannot be registered in an IMAGE_DS"):
        allocate(zone, "PATH=/a TYPE=KERNEL")


def test_updateconf_exchanges_files_and_keeps_the_kernel(zone):
    vm = zone.vm(f"OS=[{BOOT}] {context('$FILE[IMAGE=init.sh]')}")

    def update(text, append=1):
        zone(ALICE, "one.vm.updateconf", vm.oid, TemplateArgument.parse(text), append)
        assert "<kernel>" in zone.work(Vm.load(zone, vm.oid))["xml"]
        return on_cd(zone, vm.oid)

    shown, other = vm.spec.vector("CONTEXT")["FILES_DS"], f"$FILE[IMAGE_ID={OTHER}]"
    assert update("CONTEXT=[A=b] OS=[KERNEL_CMD=quiet]") == ["init.sh"]
    assert update(context(shown + other)) == ["init.sh", "a b"]
    assert update(context(other), 0) == ["a b"]
    assert (state(zone, SCRIPT), state(zone, OTHER)) == ("READY", "USED")
    for text in ("OS=[INITRD=/boot/a]", 'OS=[KERNEL_DS="$FILE[IMAGE=other]"]'):
        with pytest.raises(Failure, match=text[4:10]):
            update(text)
    assert update("CONTEXT=[A=b]", 0) == []
