"""A simulated Ceph cluster. Hosts mount it, so that guests open its images like files."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from xml.etree import ElementTree as ET

from proof.sim.cloud import lvm
from proof.sim.cloud.files import Content, Directory, File, FileSystem

ROOT = "/ceph"
POOL = "one"
SECRETS = "/etc/libvirt/secrets"


@dataclass(slots=True, eq=False)
class RbdImage(File):
    """Unlike a file, it has no lock that keeps a second writer out."""

    metadata: dict[str, str] = field(default_factory=dict)
    snapshots: dict[str, Content] = field(default_factory=dict)
    parent: RbdImage | None = None


@dataclass(slots=True, eq=False)
class Cluster(Directory):
    """``blocklist`` has the lifetime of each entry in seconds."""

    blocklist: dict[str, int] = field(default_factory=dict)


def connect(hosts: Iterable[FileSystem]) -> Cluster:
    """Give these hosts a new cluster with one pool."""
    cluster = Cluster([{POOL: Directory(is_shared=True)}], is_shared=True)
    for files in hosts:
        files.mount(ROOT, cluster)
    return cluster


def path_of(source: str) -> str:
    """Where hosts have a file, or an RBD image that is named ``pool/image``."""
    return source if source.startswith("/") else f"{ROOT}/{source}"


def images(files: FileSystem) -> Iterator[tuple[str, RbdImage]]:
    for path, image in files.walk(ROOT):
        assert isinstance(image, RbdImage)
        yield path.removeprefix(f"{ROOT}/"), image


def open_source(files: FileSystem, source: ET.Element) -> File:
    """Open the ``<source>`` of a disk, as QEMU does."""
    if path := source.get("dev"):
        return lvm.open_device(files, path)
    for secret in source.iter("secret"):
        files.open(f"{SECRETS}/{secret.attrib['uuid']}")
    return files.open(path_of(source.get("file") or source.attrib["name"]))
