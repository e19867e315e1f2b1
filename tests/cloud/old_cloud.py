"""An OpenNebula on the lab's hosts: its database, files, domains and rules, but not its daemon.

Nothing here comes from our own generators. The last host of the lab is the front-end.
"""

import shlex
from base64 import b64encode
from pathlib import Path
from tempfile import gettempdir

from lab.cloudlab.cloud import settle
from lab.hostlab import guests
from lab.hostlab.ceph import POOL
from lab.hostlab.lab import VIRSH, Host, Lab
from lab.hostlab.processes import run
from lab.opennebula import Database
from lab.opennebula.objects import ONEADMIN_PASSWORD

SYSTEMCTL = """#!/bin/bash
# Stands in for systemd, and sleep for the daemon.
case $1 in
show) cat /run/opennebula.state ;;
enable) echo UnitFileState=enabled >/run/opennebula.state
    (exec -a /usr/bin/oned sleep 3600) &>/dev/null </dev/null &
    echo $! >/run/opennebula.pid ;;
disable) echo UnitFileState=disabled >/run/opennebula.state; kill "$(cat /run/opennebula.pid)" ;;
esac
"""
PROBE = """
mkdir -p /var/tmp/one/im/kvm.d && cd /var/tmp/one/im/kvm.d
echo 'import time; time.sleep(3600)' >monitord-client.rb
(exec -a ruby /usr/bin/python3 $PWD/monitord-client.rb kvm) &>/dev/null </dev/null &
echo $! >/tmp/one-monitord-0.pid
"""
DOMAIN = """<domain type='{hypervisor}' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
    <name>one-{oid}</name>
    <title>{name}</title>
    <uuid>{uuid}</uuid>
    <memory>{memory}</memory>
    <os{efi}><type arch='x86_64' machine='{machine}'>hvm</type>{firmware}</os>
    <devices>
        <emulator><![CDATA[{emulator}]]></emulator>
        {disks}
        <disk type='file' device='cdrom'>
            <source file='{directory}/disk.{context}'/>
            <target dev='hda' bus='{cd_bus}'/>
            <readonly/>
            <driver name='qemu' type='raw' cache='none'/>
        </disk>
        <controller type='scsi' index='0' model='virtio-scsi'><driver queues='1'/></controller>
        <interface type='bridge'>
            <source bridge='br0'/>
            <mac address='{mac}'/>
            <target dev='one-{oid}-0'/>
            <model type='virtio'/>
        </interface>
        <graphics type='vnc' listen='0.0.0.0' port='{port}' passwd='secret'/>
    </devices>
    <devices>{ports}</devices>
    <features><acpi/></features>
    <devices>
        <channel type='unix'>
            <source mode='bind'/><target type='virtio' name='org.qemu.guest_agent.0'/>
        </channel>
    </devices>
    <metadata>
        <one:vm xmlns:one="http://opennebula.org/xmlns/libvirt/1.0">
            <one:system_datastore><![CDATA[{directory}]]></one:system_datastore>
        </one:vm>
    </metadata>
</domain>"""
DISK = """<disk type='{type}' device='disk'>{source}<target dev='{target}' bus='virtio'/>
    <driver name='qemu' type='{format}' cache='none' discard='unmap'/></disk>"""
Q35_PORTS = (
    "<controller index='0' type='pci' model='pcie-root'/>"
    + "".join(f"<controller type='pci' index='{n}' model='pcie-root-port'/>" for n in range(1, 17))
    + "<controller type='pci' index='17' model='pcie-to-pci-bridge'/>"
)
RULES = """
tap=$0; rule() {{ sudo iptables -w "$@"; }}
if rule -N opennebula; then
    rule -A FORWARD -m physdev --physdev-is-bridged -j opennebula; rule -A opennebula -j ACCEPT
fi
sudo ipset create $tap-ip-spoofing hash:ip family inet; sudo ipset add $tap-ip-spoofing {ip}
rule -N $tap-i; rule -N $tap-o; sudo ip6tables -w -N $tap-i
rule -A $tap-o -m set ! --match-set $tap-ip-spoofing src -j DROP
for way in i o; do rule -A $tap-$way -m state --state ESTABLISHED,RELATED -j RETURN; done
rule -A $tap-i -p icmp -j RETURN; rule -A $tap-i -p tcp -m multiport --dports 80 -j RETURN
rule -A $tap-i -j DROP
rule -I opennebula -m physdev --physdev-is-bridged --physdev-out $tap -j $tap-i
rule -I opennebula -m physdev --physdev-is-bridged --physdev-in $tap -j $tap-o
rule -I INPUT -m physdev --physdev-in $tap -j $tap-o
"""
SECURE_BOOT = "<firmware><feature enabled='yes' name='secure-boot'/></firmware>"
SECRET = "6f88b54b-5dae-41fe-a43e-b2763f601cfc"


def sh(host: Host, script: str, *arguments: str, stdin: str = "") -> str:
    """Run a script as oneadmin. One connection serves all: logins would take most of the time."""
    program, *options = host.ssh()
    socket = f"{gettempdir()}/hostlab-{host.pid}.ssh"  # The path of a socket must be short.
    shared = ("-oControlMaster=auto", "-oControlPersist=20", f"-oControlPath={socket}")
    command = shlex.join(("bash", "-ec", script, *arguments))
    return run(program, *shared, *options, command, stdin=stdin)


def virsh(host: Host, *arguments: str) -> str:
    return sh(host, shlex.join((*VIRSH, *arguments)))


class OldCloud:
    """Has a network whose security group lets in only HTTP and ping."""

    def __init__(self, lab: Lab) -> None:
        lab.up(3)
        self.lab, self.db = lab, Database()
        *self.hosts, self.front_end = lab.hosts
        for host in self.hosts:
            self.db.host(host.address, vm_mad="qemu")
            sh(host, PROBE)
        rules = [
            {"PROTOCOL": "ALL", "RULE_TYPE": "OUTBOUND"},
            {"PROTOCOL": "ICMP", "RULE_TYPE": "INBOUND"},
            {"PROTOCOL": "TCP", "RULE_TYPE": "INBOUND", "RANGE": 80},
        ]
        self.group = self.db.add("SECURITY_GROUP", "web", TEMPLATE={"RULE": rules})
        self.network = self.db.network(
            "lan", ip=lab.address(100), vn_mad="fw", SECURITY_GROUPS=str(self.group)
        )
        program = self.front_end.path("/usr/local/bin/systemctl")
        program.write_text(SYSTEMCTL)
        program.chmod(0o755)
        self.front_end.run("systemctl", "enable", user="root")

    def shared_datastores(self) -> tuple[int, int]:
        """An image datastore and a system datastore."""
        found = [self.db.datastore(it, tm_mad="qcow2", type=it) for it in ("IMAGE_DS", "SYSTEM_DS")]
        for oid in found:
            self.lab.share_datastore(oid)
        return found[0], found[1]

    def image(self, name: str, file: Path, datastore: int = 1, **options) -> int:
        size = 64 if file == guests.linux() else 1
        oid = self.db.image(name, datastore=datastore, size=size, **options)
        image = self.db.objects["IMAGE"][oid]
        script = 'mkdir -p "$(dirname "$1")"; qemu-img convert -O "$2" "$0" "$1"'
        sh(self.front_end, script, self.lab.share(file), image["SOURCE"], image["FORMAT"])
        return oid

    def boot(self, name: str, host: int, images: list[int], **options) -> OldVm:
        vm = OldVm(self, name, host, images, **options)
        vm.start()
        return vm

    def write_database(self) -> None:
        front_end = self.front_end
        self.db.write_sqlite(front_end.path("/var/lib/one/one.db"))
        for path, text in (
            ("/var/lib/one/.one/one_key", self.db.one_key),
            ("/var/lib/one/.one/one_auth", f"oneadmin:{ONEADMIN_PASSWORD}"),
            ("/etc/one/oned.conf", 'DB = [ BACKEND = "sqlite" ]'),
        ):
            front_end.path(path).parent.mkdir(exist_ok=True)
            front_end.path(path).write_text(f"{text}\n")


class OldVm:
    """A VM that reaches its ``state`` in the database with ``finish``."""

    def __init__(
        self,
        cloud: OldCloud,
        name: str,
        host: int,
        images: list[int],
        *,
        datastore: int = 0,
        state: str = "RUNNING",
        machine: str = "q35",
        script: str = "",
        emulator: str = "/usr/bin/qemu-system-x86_64",
        has_secure_boot: bool = False,
    ) -> None:
        db = cloud.db
        self.cloud, self.host, self.state, self.machine = cloud, cloud.hosts[host], state, machine
        self.is_linux = db.objects["IMAGE"][images[0]]["SIZE"] > 1
        self.emulator = "/etc/libvirt/qemu-migratable" if self.is_linux else emulator
        memory = guests.LINUX_MEMORY_MB if self.is_linux else guests.TINY_MEMORY_MB
        self.has_secure_boot = has_secure_boot
        memory = max(memory, 256 * has_secure_boot)
        self.oid = db.vm(
            name,
            host=host,
            datastore=datastore,
            images=images,
            state=state,
            networks=[cloud.network],
            spec={"CPU": 0.1, "MEMORY": memory},
        )
        self.body, self.domain = db.objects["VM"][self.oid], f"one-{self.oid}"
        self.spec, system = self.body["TEMPLATE"], db.objects["DATASTORE"][datastore]
        self.directory, self.tm_mad = f"{system['BASE_PATH']}/{self.oid}", system["TM_MAD"]
        self.ip, self.mac = (self.spec["NIC"][0][it] for it in ("IP", "MAC"))
        self.spec["GRAPHICS"] = {"TYPE": "VNC", "LISTEN": "0.0.0.0", "PORT": 5900 + self.oid}
        self.spec["CONTEXT"] = {"DISK_ID": len(images), "TARGET": "hda", "NETWORK": "YES"}
        self.spec["CONTEXT"] |= {"ETH0_IP": self.ip, "ETH0_MAC": self.mac}
        if script:
            self.spec["CONTEXT"]["START_SCRIPT_BASE64"] = b64encode(script.encode()).decode()

    def sh(self, script: str, *arguments: str, stdin: str = "") -> str:
        return sh(self.host, f"cd {self.directory}\n{script}", *arguments, stdin=stdin)

    def start(self) -> None:
        sh(self.host, f"mkdir -p {self.directory}")
        context = "".join(f"{key}='{value}'\n" for key, value in self.spec["CONTEXT"].items())
        number = self.spec["CONTEXT"]["DISK_ID"]
        iso = f"genisoimage -quiet -V CONTEXT -J -R -o disk.{number} context.sh; rm context.sh"
        self.sh(f"cat >context.sh; {iso}", stdin=context)
        self.create_domain()
        sh(self.host, RULES.format(ip=self.ip), f"{self.domain}-0")
        self.started_as = virsh(self.host, "dumpxml", self.domain)
        if not (self.is_linux or self.has_secure_boot):
            wait_for_write(self.host, self.domain)

    def create_domain(self) -> None:
        """Create its disks, and start it. Its directory has the context CD already."""
        is_q35 = self.machine == "q35"
        xml = DOMAIN.format(
            hypervisor=self.cloud.db.objects["HOST"][0]["VM_MAD"],
            oid=self.oid,
            name=self.body["NAME"],
            uuid=self.body["DEPLOY_ID"],
            memory=self.spec["MEMORY"] * 1024,
            machine=self.machine,
            efi=" firmware='efi'" * self.has_secure_boot,
            firmware=SECURE_BOOT * self.has_secure_boot,
            emulator=self.emulator,
            disks="".join(map(self._create_disk, self.spec["DISK"])),
            directory=self.directory,
            context=self.spec["CONTEXT"]["DISK_ID"],
            cd_bus="sata" if is_q35 else "ide",
            mac=self.mac,
            port=self.spec["GRAPHICS"]["PORT"],
            ports=Q35_PORTS * is_q35,
        )
        self.sh("cat >deployment.0; virsh -q -c qemu:///system create deployment.0", stdin=xml)

    def _create_disk(self, disk: dict) -> str:
        source, name, is_clone = disk["SOURCE"], f"disk.{disk['DISK_ID']}", disk["CLONE"] == "YES"
        common = {"target": disk["TARGET"], "format": disk["FORMAT"]}
        if disk["TYPE"] == "RBD":
            source += f"-{self.oid}-{disk['DISK_ID']}" * is_clone
            if is_clone:
                self.sh(f"rbd --id libvirt clone {disk['SOURCE']}@snap {source}")
            auth = f"<auth username='libvirt'><secret type='ceph' uuid='{SECRET}'/></auth>"
            element = f"<source protocol='rbd' name='{source}'/>{auth}"
            return DISK.format(type="network", source=element, **common)
        copy = f"scp -q {self.cloud.front_end.address}:{source}"
        top = f"mkdir {name}.snap; ln -s {name}.snap/0 {name}"
        if disk["FORMAT"] == "raw":
            self.sh(f"{copy} {name}")
        elif self.tm_mad == "local":
            self.sh(f"{top}; {copy} {name}.snap/0")
        elif is_clone:
            self.sh(f"{top}; ln -s . {name}.snap/{name}.snap")
            self.sh(f"qemu-img create -q -f qcow2 -F qcow2 -b {source} {name}.snap/0")
        else:
            self.sh(f"mkdir {source}.snap; ln -s . {source}.snap/{Path(source).name}.snap")
            self.sh(f"ln -s {source} {source}.snap/0; ln -s {source}.snap/0 {name}")
        path = self.sh(f"readlink {name} || echo {name}").strip()
        path = path if path.startswith("/") else f"{self.directory}/{path}"
        return DISK.format(type="file", source=f"<source file='{path}'/>", **common)

    def disk_snapshot(self, disk_id: int = 0) -> None:
        """Put a new layer on a disk of the running guest."""
        disk, name = self.spec["DISK"][disk_id], f"disk.{disk_id}"
        number = self.record_snapshot(disk_id)
        former = self.sh(f"readlink {name}").strip()
        link = f"{Path(former).parent}/{number + 1}"
        path = link if link.startswith("/") else f"{self.directory}/{link}"
        backing = Path(former).name if self.tm_mad == "local" else former
        self.sh(f"qemu-img create -q -f qcow2 -F qcow2 -b {backing} {path}")
        others = [
            f"--diskspec={it['TARGET']},snapshot=no" for it in self.spec["DISK"] if it != disk
        ]
        virsh(
            self.host,
            *("snapshot-create-as", self.domain, "--disk-only", "--atomic", "--no-metadata"),
            *("--reuse-external", f"--diskspec={disk['TARGET']},file={path}", *others),
        )
        self.sh(f"ln -sf {link} {name}")

    def record_snapshot(self, disk_id: int = 0, parent: int | None = None) -> int:
        disk, trees = self.spec["DISK"][disk_id], self.body.setdefault("SNAPSHOTS", [])
        if not any(it["DISK_ID"] == disk_id for it in trees):
            trees.append({"DISK_ID": disk_id, "NEXT_SNAPSHOT": 0, "SNAPSHOT": []})
        tree = next(it for it in trees if it["DISK_ID"] == disk_id)
        number = tree["NEXT_SNAPSHOT"]
        for each in tree["SNAPSHOT"]:
            each.pop("ACTIVE", None)
        parent = number - 1 if parent is None else parent
        tree["SNAPSHOT"].append(
            {"ACTIVE": "YES", "DATE": 1, "ID": number, "PARENT": parent, "SIZE": disk["SIZE"]}
        )
        tree["NEXT_SNAPSHOT"] += 1
        disk["DISK_SNAPSHOT_TOTAL_SIZE"] += disk["SIZE"]
        return number

    def system_snapshot(self) -> None:
        virsh(self.host, "snapshot-create-as", self.domain, "--name", "snap-0")
        self.sh(
            "cat >snap-0.xml", stdin=virsh(self.host, "snapshot-dumpxml", self.domain, "snap-0")
        )
        self.spec["SNAPSHOT"] = {"SNAPSHOT_ID": 0, "HYPERVISOR_ID": "snap-0", "NAME": "old"}
        self.spec["SNAPSHOT"] |= {"TIME": 1, "SYSTEM_DISK_SIZE": 16}

    def reset(self) -> None:
        """Let the tiny guest count another boot."""
        before = writes(self.host, self.domain)
        virsh(self.host, "reset", self.domain)
        wait_for_write(self.host, self.domain, before)

    def finish(self) -> OldVm:
        if self.state in ("SUSPENDED", "STOPPED"):
            self.sh("touch checkpoint; chmod 666 checkpoint")
            virsh(self.host, "save", self.domain, f"{self.directory}/checkpoint")
            if self.tm_mad == "ceph":
                image = f"{POOL}/one-sys-{self.oid}-checkpoint"
                self.sh(f"rbd --id libvirt import --no-progress checkpoint {image}; rm checkpoint")
        elif self.state != "RUNNING":
            virsh(self.host, "destroy", self.domain)
        if self.state in ("STOPPED", "UNDEPLOYED") and self.tm_mad != "qcow2":
            parent, ssh = Path(self.directory).parent, f"ssh {self.cloud.front_end.address}"
            self.sh(f"cd ..; tar -cS {self.oid} | {ssh} 'mkdir -p {parent}; tar -xC {parent}'")
            self.sh(f"cd ..; rm -r {self.oid}")
        return self


def writes(host: Host, domain: str) -> int:
    return int(virsh(host, "domblkstat", domain, "vda").split("wr_req")[1].split()[0])


def wait_for_write(host: Host, domain: str, before: int = 0) -> None:
    settle(lambda: writes(host, domain) <= before and f"{domain} has not booted")
