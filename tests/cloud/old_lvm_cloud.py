"""What OpenNebula's LVM drivers leave on a shared disk, on hosts and in the database.

Nothing here comes from our own generators. The first host is also the front-end.
"""

from lab.hostlab import guests
from lab.hostlab.lab import Lab
from lab.hostlab.lvm import San
from lab.opennebula import Database
from lab.opennebula.objects import ONEADMIN_PASSWORD, Items
from tests.cloud.lvm_cloud import MARKER_OFFSET
from tests.cloud.old_cloud import PROBE, OldCloud, OldVm, wait_for_write

UNIT = """[Service]
ExecStart=/bin/bash -c 'exec -a /usr/bin/oned sleep 3600'

[Install]
WantedBy=multi-user.target
"""
DOMAIN = """<domain type='kvm'>
    <name>one-{oid}</name><uuid>{uuid}</uuid><memory>{memory}</memory>
    <os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features>
    <devices>{disks}</devices>
</domain>"""
DISK = """<disk type='block' device='{device}'><source dev='{path}'/><target dev='{target}'/>
    {readonly}<driver name='qemu' type='raw' cache='none' discard='unmap'/></disk>"""
PRELUDE = f"""
lvm() {{ command lvm "$@" >/dev/null; }}
fill() {{ dd if={{tiny}} of="/dev/$1" bs=1M conv=fsync status=none; }}
mark() {{
    printf "\\\\$2" | dd of="$1" bs=1 seek={MARKER_OFFSET} conv=notrunc,fsync status=none
}}
"""
"""``mark`` takes its byte in octal."""
SIZE_MB = 4


class LvmCloud(OldCloud):
    """``lvm``, ``thick`` and ``thin`` are pairs of an image datastore and a system datastore."""

    def __init__(self, lab: Lab, san: San) -> None:
        self.lab, self.db, self.hosts, self.front_end = lab, Database(), lab.hosts, lab.hosts[0]
        for host in self.hosts:
            self.db.host(host.address)
            host.run("bash", "-ec", PROBE)
        self.front_end.write("/etc/systemd/system/opennebula.service", UNIT)
        self.front_end.run("systemctl", "enable", "--quiet", "--now", "opennebula", user="root")
        add, bridges = self.db.datastore, " ".join(it.address for it in self.hosts)
        self.lvm = add("san", tm_mad="lvm"), add("clones", tm_mad="lvm", type="SYSTEM_DS")
        copying = {"tm_mad": "fs_lvm_ssh", "BRIDGE_LIST": bridges}
        copies = add("copies", type="SYSTEM_DS", DISK_TYPE="FILE", **copying)
        self.thick = add("thick", **copying), copies
        self.thin = add("thin", LVM_THIN_ENABLE="yes", **copying), copies
        for oid in (self.lvm[0], copies):
            san.add_group(f"vg-one-{oid}")
        self._prelude = PRELUDE.replace("{tiny}", lab.share(guests.tiny()))

    def as_root(self, host: int, script: str) -> None:
        self.hosts[host].run("bash", "-ec", self._prelude + script, user="root")

    def add_image(self, name: str, datastore: int, **options: object) -> int:
        oid = self.db.image(name, datastore=datastore, format="raw", size=SIZE_MB, **options)
        source = self.db.objects["IMAGE"][oid]["SOURCE"]
        if source.startswith("/"):
            self.front_end.run("install", "-Dm640", self.lab.share(guests.tiny()), source)
        elif options.get("persistent"):
            self.as_root(0, f"{_thin(source, f'{source}-pool')} fill {source}; {_close(source)}")
        else:
            self.as_root(0, f"{_thick(source)} -ky -K; fill {source}; {_close(source)}")
        return oid

    def write_database(self) -> None:
        self.db.write_sqlite(file := self.lab.folder / "one.db")
        self.front_end.run("cp", self.lab.share(file), "/var/lib/one/one.db")
        file.unlink()
        for path, text in (
            ("/var/lib/one/.one/one_key", self.db.one_key),
            ("/var/lib/one/.one/one_auth", f"oneadmin:{ONEADMIN_PASSWORD}"),
            ("/etc/one/oned.conf", 'DB = [ BACKEND = "sqlite" ]'),
        ):
            self.front_end.write(path, f"{text}\n")


class LvmVm:
    """A VM whose writable disks begin with the marker 1."""

    record_snapshot = OldVm.record_snapshot

    def __init__(
        self, cloud: LvmCloud, host: int, system: int, images: list[int], state: str = "RUNNING"
    ) -> None:
        self.cloud, self.number, self.state, self._system = cloud, host, state, system
        self.oid = cloud.db.vm(
            f"old-{len(cloud.db.objects['VM'])}",
            host=host,
            datastore=system,
            images=images,
            state=state,
            spec={"CPU": 0.1, "MEMORY": guests.TINY_MEMORY_MB},
        )
        self.body, self.host = cloud.db.objects["VM"][self.oid], cloud.hosts[host]
        self.spec, self.volumes = self.body["TEMPLATE"], list[str]()
        self.directory = f"{cloud.db.objects['DATASTORE'][system]['BASE_PATH']}/{self.oid}"
        self.host.run("sh", "-ec", 'mkdir -p "$0"; hostname >"$0/.host"', self.directory)
        for disk in self.spec["DISK"]:
            if cloud.db.objects["IMAGE"][disk["IMAGE_ID"]]["TYPE"] == 1:
                disk |= {"TYPE": "CDROM", "CLONE": "NO", "READONLY": "YES", "TARGET": "hda"}
            self._create(disk)

    def add_volatile(self) -> None:
        system, number = self.cloud.db.objects["DATASTORE"][self._system], len(self.volumes)
        disk = {"DISK_ID": number, "TARGET": f"vd{'abcd'[number]}", "TYPE": "fs", "SIZE": SIZE_MB}
        disk |= {"DATASTORE_ID": self._system, "FORMAT": "raw", "DRIVER": "raw"}
        disk |= {key: system["TEMPLATE"][key] for key in ("TM_MAD", "DISK_TYPE")}
        self.spec["DISK"].append(disk)
        self._create(disk)

    def snapshot(self, disk_id: int, suffix: str, next_marker: int) -> None:
        """Take one under this suffix, and then give all disks another marker."""
        volume = self.volumes[disk_id]
        if not suffix.startswith("_one_backup"):
            self.record_snapshot(disk_id)
        pool = f"$(command lvm lvs --noheadings -o pool_lv {volume} | xargs)"
        script = f"lvm lvextend -L+{SIZE_MB}M {volume.partition('/')[0]}/{pool}\n"
        script += f"lvm lvcreate -s -n {volume.partition('/')[2]}{suffix} {volume}\n"
        for name, disk in zip(self.volumes, self.spec["DISK"], strict=True):
            script += f"mark /dev/{name} {next_marker:o}\n" * (disk["TYPE"] != "CDROM")
        self.cloud.as_root(self.number, script)

    def finish(self) -> LvmVm:
        """Bring it into its state."""
        if self.state in ("RUNNING", "SUSPENDED", "STOPPED"):
            self._sh("cat >deployment.0; virsh -qc qemu:///system create deployment.0", self._xml())
            wait_for_write(self.host, f"one-{self.oid}")
        if self.state in ("SUSPENDED", "STOPPED"):
            self._sh("touch checkpoint; chmod 666 checkpoint")
            self.host.virsh("save", f"one-{self.oid}", f"{self.directory}/checkpoint")
        if self.state in ("STOPPED", "UNDEPLOYED"):
            self.cloud.as_root(self.number, _close(*self.volumes))
            ssh = f"ssh {self.cloud.front_end.address}"
            self._sh(f'rm .host; tar -cS . | {ssh} "mkdir -p $PWD; tar -xC $PWD"; rm -r "$PWD"')
        return self

    def _sh(self, script: str, stdin: str = "") -> None:
        self.host.run("bash", "-ec", f"cd {self.directory}; {script}", stdin=stdin)

    def _create(self, disk: Items) -> None:
        is_lvm, is_image = disk["TM_MAD"] == "lvm", "IMAGE_ID" in disk
        group = f"vg-one-{self.spec['DISK'][0]['DATASTORE_ID'] if is_lvm else self._system}"
        prefix = f"{group}/{'vm' if is_lvm else 'lv'}-one-{self.oid}"
        name, pool = f"{prefix}-{disk['DISK_ID']}", f"{prefix}-pool"
        if is_lvm and disk.get("CLONE") == "NO":
            name = disk["SOURCE"]
            script = f"lvm lvchange -K -ay {name};"
        elif is_lvm and is_image:
            origin, options = disk["SOURCE"], f"--thinpool {pool} -n {name.partition('/')[2]}"
            script = f"lvm lvchange -pr {origin} || true; {_pool(pool)}"
            script += f"lvm lvcreate -s {options} {origin} -ky -an; lvm lvchange -K -ay {name};"
        else:
            is_thin = is_lvm or "LVM_THIN_ENABLE" in disk
            script = _thin(name, pool) if is_thin else f"{_thick(name)};"
            script += f"fill {name};"
        script += f"mark /dev/{name} 1;" * (disk["TYPE"] != "CDROM")
        link = f"{self.directory}/disk.{disk['DISK_ID']}"
        self.cloud.as_root(self.number, f"{script} runuser -u oneadmin -- ln -s /dev/{name} {link}")
        self.volumes.append(name)

    def _xml(self) -> str:
        disks = "".join(
            DISK.format(
                device="cdrom" if it["TYPE"] == "CDROM" else "disk",
                readonly="<readonly/>" * (it["TYPE"] == "CDROM"),
                path=f"{self.directory}/disk.{it['DISK_ID']}",
                target=it["TARGET"],
            )
            for it in self.spec["DISK"]
        )
        uuid, memory = self.body["DEPLOY_ID"], self.spec["MEMORY"] * 1024
        return DOMAIN.format(oid=self.oid, uuid=uuid, memory=memory, disks=disks)


def _thick(path: str) -> str:
    group, _, name = path.partition("/")
    return f"lvm lvcreate -Wn -L{SIZE_MB}M -n {name} {group}"


def _pool(path: str) -> str:
    create = f"lvm lvcreate -Wn --thin -L{SIZE_MB}M {path} -ky -Zy -an"
    return f"lvm lvextend -L+{SIZE_MB}M {path} 2>/dev/null || {create};"


def _thin(path: str, pool: str) -> str:
    create = f"lvm lvcreate -K -ay -ky --thin -V{SIZE_MB}M {pool} -n {path.partition('/')[2]}"
    return f"{_pool(pool)} {create};"


def _close(*paths: str) -> str:
    return f"udevadm settle; lvm lvchange -an {' '.join(paths)}"
