"""A small cloud on full hosts, and what AppArmor denied there."""

import subprocess

from lab.cloudlab.cloud import NAME
from lab.hostlab import guests
from lab.hostlab.lab import Lab
from lab.opennebula import Database
from lab.opennebula.objects import ONEADMIN_PASSWORD
from tests.cloud.moving import Administrator
from tests.cloud.old_cloud import OldCloud, OldVm

LOCAL_RULES = "/etc/apparmor.d/local/abstractions/libvirt-qemu"


class SmallCloud(OldCloud):
    """An OpenNebula without security groups, whose front-end was the first host."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.db, self.hosts, self.front_end = lab, Database(), lab.hosts, lab.hosts[0]
        for host in self.hosts:
            self.db.host(host.address, vm_mad="kvm" if lab.settings.kvm else "qemu")
        self.network = self.db.network(NAME, ip=lab.address(100))


class SmallVm(OldVm):
    def start(self) -> None:
        """Full hosts have no genisoimage, so this machine writes the CD."""
        cd, number = self.cloud.lab.shared / "context.iso", self.spec["CONTEXT"]["DISK_ID"]
        subprocess.run(["genisoimage", "-quiet", "-o", cd, guests.tiny()], check=True)
        self.host.run("install", "-Dm600", f"/shared/{cd.name}", f"{self.directory}/disk.{number}")
        self.create_domain()


class Importer(Administrator):
    """Has the database at hand, and no daemon to stop."""

    def step(self, heading: str, block: int = 0) -> str:
        if heading != "3. Import":
            return ""
        self.old.db.write_sqlite(self.folder / "one.db")
        (self.folder / "one_key").write_text(self.old.db.one_key)
        (self.folder / "one_auth").write_text(f"oneadmin:{ONEADMIN_PASSWORD}")
        return self.type(
            "onedb import one.db --one-key one_key; install one_auth /var/lib/one/.one/one_auth"
        )


def take_denials(lab: Lab) -> list[str]:
    found = lab.denials()
    for host in lab.hosts if found else ():
        host.run("truncate", "--size=0", "/var/log/audit/audit.log", user="root")
    return found
