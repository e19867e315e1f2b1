"""A zone's datastores on the lab's Ceph."""

from lab.cloudlab.cloud import DATASTORES, IMAGE_READY, Cloud, settle
from lab.hostlab.ceph import Ceph


class Pool:
    def __init__(self, cloud: Cloud, ceph: Ceph) -> None:
        self._cloud, self._ceph = cloud, ceph
        self.images, self.system = (
            cloud.ensure("datastore", name, f"{ceph.attributes} {more}", -1)
            for name, more in (("rbd", "DS_MAD=ceph SAFE_DIRS=/shared"), ("vms", "TYPE=SYSTEM_DS"))
        )

    def image(self, name: str, template: str) -> int:
        template += "" if "DEV_PREFIX" in template else " DEV_PREFIX=vd"
        return self.wait_until_ready(self._cloud.ensure("image", name, template, self.images))

    def wait_until_ready(self, image: int) -> int:
        settle(lambda: self._cloud.info("image", image).findtext("STATE") == "4" and "it is locked")
        found = self._cloud.info("image", image)
        assert found.findtext("STATE") == IMAGE_READY, found.findtext("TEMPLATE/ERROR")
        return image

    def wait_for_boots(self, vm: int, count: int) -> None:
        """Wait until the tiny guest has counted this many on its disk."""
        name = self._cloud.info("vm", vm).findtext("TEMPLATE/DISK/RBD_NAME", "")
        settle(lambda: (it := self._ceph.read_byte(name, 512)) != count and f"{it} boots")

    def delete(self, *images: int) -> None:
        """Delete the last images. Nothing may be left in Ceph, or staged on a host."""
        for image in images:
            self._cloud.call("image.delete", image)
        settle(lambda: self._cloud.info("datastore", self.images).findall("IMAGES/ID"))
        assert not self._ceph.images()
        for host in self._cloud.lab.hosts:
            assert not list(host.path(f"{DATASTORES}/{self.images}").glob("*"))
