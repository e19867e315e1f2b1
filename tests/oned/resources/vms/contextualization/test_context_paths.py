"""CONTEXT/FILES, from a VM's template to its boot order."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import configure


def create(zone, files, more=""):
    return zone.vm(f'CONTEXT=[FILES="{files}"] {more}', ONEADMIN)


def paths(zone, vm, *keys):
    found = zone.work(vm)["machine"].get("context_paths", ())
    return [tuple(it[key] for key in keys) for it in found]


def test_the_order_names_each_path_on_the_storage_host(inventory):
    configure(inventory, "BRIDGE_LIST=files", 2)
    vm = create(inventory, " /var/tmp/$APP.sh\n/var/tmp//d/ /var/tmp/b:c.txt", "APP=web")
    assert paths(inventory, vm, "host", "path", "name", "refusal") == [
        ("files", "/var/tmp/web.sh", "web.sh", ""),
        ("files", "/var/tmp/d", "d", ""),
        ("files", "/var/tmp/b", "c.txt", ""),
    ]


def test_the_first_file_datastore_that_allows_a_path_serves_it(inventory):
    text = "NAME=more TYPE=FILE_DS DS_MAD=fs TM_MAD=local BRIDGE_LIST=other SAFE_DIRS=/srv"
    oid = inventory(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
    vm = create(inventory, "/srv/a /var/tmp/b")
    assert paths(inventory, vm, "host", "refusal") == [
        *(("other", ""), ("", "datastore 2 has no storage host in BRIDGE_LIST"))
    ]
    configure(inventory, "SAFE_DIRS=/opt", oid)
    assert "not in the SAFE_DIRS" in paths(inventory, vm, "refusal")[0][0]


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ("/etc/shadow", "not in the SAFE_DIRS"),
        ("/var/tmp/../../etc/shadow", "not in the SAFE_DIRS"),
        ("/var/tmpfiles", "not in the SAFE_DIRS"),
        ("//var/lib/one/.one/one_auth", "a directory of OpenNebula"),
        ("init.sh", "absolute path"),
        ("/var/tmp/*.sh", "without wildcards"),
        ("http://me:secret@web/a?token=secret", "http://web/a: .* use FILES_DS"),
        ("/var/tmp/a:../b", "name on the CD"),
        ("/var/tmp/a /var/tmp/d/A", "a second A"),
        ("/var/tmp/context.sh", "a second context.sh"),
        (" ".join(f"/var/tmp/{it}" for it in range(33)), "32 paths"),
    ],
    ids=lambda it: it[:30],
)
def test_what_no_host_may_read_is_refused(inventory, files, reason):
    configure(inventory, 'SAFE_DIRS="/var/tmp /var/lib"', 2)
    with pytest.raises(Failure, match=reason):
        create(inventory, files)


@pytest.mark.parametrize("answer", ["../keys/a", "a /var/tmp/keys/b", "private:a"])
def test_a_variable_does_not_lead_out_of_its_path(inventory, answer):
    with pytest.raises(Failure, match="variable inside a path"):
        create(inventory, "/var/tmp/apps/$APP.pub", f'APP="{answer}"')


def test_a_variable_may_stand_for_whole_paths(inventory):
    vm = create(inventory, "/var/tmp/a $MORE", 'MORE="/var/tmp/b /var/tmp/c:d"')
    assert paths(inventory, vm, "name") == [("a",), ("b",), ("d",)]


def test_an_init_script_may_be_among_them(inventory):
    text = 'CONTEXT=[FILES="/var/tmp/a.sh /var/tmp/d", INIT_SCRIPTS="a.sh d/b.sh c.sh"]'
    log = inventory(ONEADMIN, "one.vm.log", inventory.vm(text, ONEADMIN).oid)
    assert [it in log for it in ("a.sh", "b.sh", "c.sh")] == [False, False, True]


def test_it_is_restricted(inventory):
    with pytest.raises(Failure, match="restricted attribute CONTEXT/FILES"):
        inventory.vm("CONTEXT=[FILES=/var/tmp/a]")


def test_an_imported_vm_keeps_paths_of_the_former_front_end(inventory):
    oid = inventory.vm("CONTEXT=[A=1]").oid
    with inventory.draft() as draft:
        inventory.work(vm := draft.edit(Vm, oid))
        hardware.mark_imported(vm, "")
        hardware.set_item(vm, "CONTEXT", "FILES", "/var/lib/one/scripts/*.sh")
    inventory(ALICE, "one.vm.updateconf", oid, TemplateArgument.parse("CONTEXT=[A=2]"), 0)
    assert paths(inventory, Vm.load(inventory, oid), "name", "is_optional") == [("*.sh", True)]
