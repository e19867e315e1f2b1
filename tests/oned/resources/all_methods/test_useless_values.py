"""Values with which nothing could work are refused, and those beside them are not."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.life_cycle import Cloud

text = TemplateArgument.parse


@pytest.fixture
def cloud(known):
    return Cloud(known)


def test_a_vm_with_an_image_needs_memory_to_boot_it(cloud):
    cloud.create_image()
    cloud.finish_image()
    with pytest.raises(Failure, match="For 4 GB, give 4096"):
        cloud.create("CPU=1 MEMORY=4 DISK=[IMAGE_ID=0]")
    vm = cloud.create("CPU=1 MEMORY=8 DISK=[IMAGE_ID=0]")
    with pytest.raises(Failure, match="no guest boots"):
        cloud.admin("vm.resize", vm, text("MEMORY=7"), False)
    assert cloud.vm(vm).spec.get("MEMORY") == "8"


def test_an_empty_upload_is_refused(cloud):
    upload = f"NAME=empty PATH=a.img UPLOAD_BYTES=0 SHA256={'0' * 64}"
    with pytest.raises(Failure, match="The file is empty"):
        cloud.admin("image.allocate", text(upload), 1, False)


@pytest.mark.parametrize(
    "addresses",
    [
        "TYPE=IP4, IP=224.0.0.1, SIZE=1",
        "TYPE=IP4, IP=223.255.255.255, SIZE=2",
        "TYPE=IP4, IP=239.255.255.255, SIZE=2",
        "TYPE=IP6_STATIC, IP6=ff02::1, PREFIX_LENGTH=64, SIZE=1",
    ],
)
def test_a_range_gets_no_multicast_addresses(cloud, addresses):
    edge = "NAME=edge VN_MAD=dummy BRIDGE=edge AR=[TYPE=IP4, IP=223.255.255.250, SIZE=5]"
    network = cloud.admin("vn.allocate", text(edge), -1)
    with pytest.raises(Failure, match="multicast addresses"):
        cloud.admin("vn.add_ar", network, text(f"AR=[{addresses}]"))
    with pytest.raises(Failure, match="multicast addresses"):
        cloud.admin("vn.update_ar", network, text("AR=[AR_ID=0, SIZE=7]"))
    cloud.admin("vn.update_ar", network, text("AR=[AR_ID=0, SIZE=6]"))
