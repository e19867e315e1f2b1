"""``onezone activate --check`` gives real rule sets and domains to the oldest supported hosts."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from lab.hostlab import guests
from lab.hostlab.lab import Lab
from tests.cloud.host_checks import OLD_RULES, as_root, broken
from tests.cloud.moving import Administrator
from tests.cloud.old_cloud import OldCloud

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

DEBIAN = (11,)
CHECK = "onezone activate 0 --check --front-end old"


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SimpleNamespace]:
    """An inactive zone that could be activated, with a VM in each state on its first host."""
    old = OldCloud(lab)
    image = old.image("tiny", guests.tiny())
    vms = {it: old.boot(it, 0, [image], state=it) for it in ("RUNNING", "SUSPENDED", "POWEROFF")}
    for vm in vms.values():
        vm.finish()
    old.write_database()
    administrator = Administrator(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (_, cloud):
        assert "can be activated" in administrator.step("5. Check")
        yield SimpleNamespace(type=administrator.type, cloud=cloud, vms=vms, host=old.hosts[0])


def test_the_check_changes_nothing(site: SimpleNamespace) -> None:
    state = "nft list tables; virsh list --all; find /var/lib/one -printf '%p %C@\\n'"
    before = as_root(site.host, state)
    assert "VM" not in site.type(CHECK)
    assert as_root(site.host, state) == before


def test_rules_that_nft_refuses_prevent_the_activation(site: SimpleNamespace) -> None:
    with broken(site.host, OLD_RULES.cause, OLD_RULES.repair):
        assert OLD_RULES.finding in site.type(CHECK, fails=True)


@pytest.mark.parametrize(
    ("xml", "error"),
    [
        ("<devices><sound model='ich7'/></devices>", "ich7"),
        ("<devices><watchdog model='i6300esb' acton='reset'/></devices>", "failed to validate"),
    ],
)
def test_a_next_boot_that_libvirt_refuses_prevents_it(
    site: SimpleNamespace, xml: str, error: str
) -> None:
    site.cloud.call("host.update", 0, f'RAW = "{xml}"', 1)
    try:
        output = site.type(CHECK, fails=True)
    finally:
        site.cloud.call("host.update", 0, 'RAW = ""', 1)
    assert "VM 0 and 1 more would not boot again" in output
    assert "VM 2 would not boot again" in output
    assert error in output


def test_a_device_that_only_the_domain_has_is_named(site: SimpleNamespace) -> None:
    vm = site.vms["POWEROFF"]
    vm.sh("sed 's,<graphics,<rng model=\"virtio\"/>&,' deployment.0 > deployment.10")
    vm.sh("cp deployment.0 deployment.9")
    assert f"VM {vm.oid}: Its next boot lacks these devices: rng" in site.type(CHECK)
    vm.sh("rm deployment.9 deployment.10")


def test_the_domain_in_a_checkpoint_is_judged_as_by_the_adoption(site: SimpleNamespace) -> None:
    vm = site.vms["SUSPENDED"]
    vm.sh("cp checkpoint kept; sed -i \"s/type='qcow2'/type='vmdk' /\" checkpoint")
    try:
        assert f"VM {vm.oid}: The guest uses disk.0 as vmdk" in site.type(CHECK, fails=True)
    finally:
        vm.sh("mv kept checkpoint")
