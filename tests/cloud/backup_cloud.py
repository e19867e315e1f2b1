"""Backup datastores on the lab's first host, for guests on the second."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

from lab.cloudlab.cloud import DATASTORES, IMAGE_READY, Cloud, settle
from lab.cloudlab.guest import Guest
from tests.s3 import server

INCREMENTAL = "BACKUP_CONFIG = [MODE = INCREMENT]"
_SETTINGS = {
    "rsync": "RSYNC_USER=oneadmin RSYNC_HOST={}",
    "restic": "RESTIC_PASSWORD=secret RESTIC_SFTP_SERVER={}",
}
_SLOW = {"rsync": 'RSYNC_ARGS="-aS --bwlimit={}"', "restic": "RESTIC_BWLIMIT={}"}


def qemu(program: str, *arguments: object) -> None:
    subprocess.run([f"qemu-{program}", *map(str, arguments)], check=True, capture_output=True)


@dataclass
class Vault:
    """A backup datastore."""

    cloud: Cloud
    driver: str
    name: str = ""
    settings: str = ""

    def __post_init__(self) -> None:
        settings = self.settings or _SETTINGS[self.driver].format(self.cloud.lab.hosts[0].address)
        template = f"TYPE=BACKUP_DS DS_MAD={self.driver} TM_MAD=- {settings}"
        self.oid = self.cloud.ensure("datastore", self.name or self.driver, template, -1)
        self.limit(1 << 20)
        settle(lambda: self.cloud.info("datastore", self.oid).findtext("TOTAL_MB") == "0")

    def limit(self, kb_per_second: int) -> None:
        self.cloud.call("datastore.update", self.oid, _SLOW[self.driver].format(kb_per_second), 1)

    def directory(self, guest: Guest) -> Path:
        return self.cloud.lab.hosts[0].path(f"{DATASTORES}/{self.oid}/{guest.vm}")

    def back_up(self, guest: Guest) -> dict[int, list[int]]:
        guest.change("backup", self.oid, False)
        return self.chains(guest)

    def chains(self, guest: Guest) -> dict[int, list[int]]:
        """Return the increments of each backup of a VM."""
        ids = self.cloud.info("vm", guest.vm).iterfind("BACKUPS/BACKUP_IDS/ID")
        return {oid: self.increments(oid, "ID") for oid in (int(it.text or "") for it in ids)}

    def increments(self, image: int, item: str) -> list[int]:
        found = self.cloud.info("image", image).iterfind(f"BACKUP_INCREMENTS/INCREMENT/{item}")
        return [int(it.text or "") for it in found]

    def restore_as_new(self, image: int, datastore: int, options: str) -> list[int]:
        """Return the template and the images, once these are ready."""
        ids = list(map(int, self.cloud.call("image.restore", image, datastore, options).split()))
        for oid in ids[1:]:
            settle(lambda oid=oid: self.cloud.info("image", oid).findtext("STATE") == "4")
            found = self.cloud.info("image", oid)
            assert found.findtext("STATE") == IMAGE_READY, found.findtext("TEMPLATE/ERROR")
        return ids

    def clear(self) -> None:
        """Delete all backups. No data of them may be left on any host."""

        def listed() -> list[int]:
            found = self.cloud.info("datastore", self.oid).iterfind("IMAGES/ID")
            return [int(it.text or "") for it in found]

        for image in listed():
            self.cloud.call("image.delete", image)
        settle(listed)
        for host in self.cloud.lab.hosts:
            root = host.path(DATASTORES)
            assert not [*root.glob("*/.backup-*"), *root.glob("*/.merge-*")]
            files = (it for it in (root / str(self.oid)).rglob("*") if it.is_file())
            assert sum(it.stat().st_size for it in files) < 100_000


def in_bucket(cloud: Cloud, s3: server.S3Server, name: str) -> Vault:
    """Create the bucket "vault", and a restic datastore in it."""
    s3.bucket("vault")
    settings = f"""
        RESTIC_BACKEND=S3 RESTIC_PASSWORD=secret RESTIC_S3_ENDPOINT={s3.endpoint}
        RESTIC_S3_BUCKET=vault RESTIC_S3_REGION={server.REGION} RESTIC_CONNECTIONS=2
        RESTIC_S3_ACCESS_KEY_ID={s3.access_key} RESTIC_S3_SECRET_ACCESS_KEY={s3.secret_key}
    """
    return Vault(cloud, "restic", name, settings)
