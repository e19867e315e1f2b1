"""A zone runs and suspends a real guest on a thin clone, with a persistent disk in place."""

from pathlib import Path

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.hostlab import guests
from lab.hostlab.lab import Lab
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


def test_a_guest_boots_from_a_thin_clone(lab: Lab, linux_image: str, tmp_path: Path) -> None:
    with servers.running(tmp_path, lab) as zone:
        cloud = Cloud(zone.client(), lab)
        cloud.register()
        store = cloud.ensure("datastore", "nas", "DS_MAD=fs TM_MAD=qcow2 SAFE_DIRS=/shared", -1)
        system = cloud.ensure("datastore", "vms", "TYPE=SYSTEM_DS TM_MAD=qcow2", -1)
        settle(lambda: "not mounted" not in cloud.call("datastore.info", system))
        images, vms = lab.share_datastore(store), lab.share_datastore(system)
        base = cloud.ensure("image", "os", f"PATH={linux_image} DEV_PREFIX=vd", store)
        data = cloud.ensure("image", "data", "TYPE=DATABLOCK SIZE=1 PERSISTENT=YES", store)
        template = vm_template(base, guests.LINUX_MEMORY_MB)
        vm = cloud.call("vm.allocate", f"{template} DISK=[IMAGE_ID={data}] TM_MAD_SYSTEM=qcow2")
        cloud.wait_for_vm(vm, State.RUNNING)
        settle(lambda: not guests.page(cloud.address(vm)), 200)
        for action, state in (("suspend", State.SUSPENDED), ("resume", State.RUNNING)):
            cloud.call("vm.action", action, vm)
            cloud.wait_for_vm(vm, state)
            assert (vms / f"{vm}/checkpoint").exists() == (state is State.SUSPENDED)
        settle(lambda: not guests.page(cloud.address(vm)))

        source, kept = (cloud.info("image", it).findtext("SOURCE", "") for it in (base, data))
        assert source.encode() in (vms / f"{vm}/disk.0").read_bytes()[:4096], "its backing file"
        assert (vms / f"{vm}/disk.1").readlink() == Path(kept)
        assert "ORPHANS" not in cloud.call("hostpool.info") + cloud.call("datastorepool.info")
        cloud.call("vm.action", "terminate-hard", vm)
        cloud.wait_for_vm(vm, State.DONE)
        assert [it.name for it in vms.iterdir()] == [".shared"]
        assert (images / Path(source).name).read_bytes() == guests.linux().read_bytes()
        assert (images / Path(kept).name).exists()
