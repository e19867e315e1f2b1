"""The images of a cluster: Debian roots and the lab's programs, no registry."""
from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import programs
from programs import BIN, HOME, KUBERNETES, METALLB, SOURCE, say

SUITE = "bookworm"
ROOTS = {
    # What kube-proxy and the firewall call.
    "tools": ("iptables", "nftables", "conntrack", "kmod", "ipset", "iproute2"),
    "node": ("systemd", "systemd-sysv", "dbus", "conntrack", "iptables", "nftables", "iproute2", "ethtool", "util-linux", "mount",
               "kmod", "libseccomp2", "pigz", "e2fsprogs", "bash", "ca-certificates", "curl", "jq", "procps", "socat",
               "hostname", "containerd", "runc", "containernetworking-plugins"),
    "python": ("ca-certificates",),
}
PROGRAMS_IMAGE = "localhost/kube:lab"
FIREWALL_IMAGE = "localhost/firewall:lab"
METALLB_IMAGES = {f"quay.io/metallb/{part}:{METALLB}": part for part in ("controller", "speaker")}
# The names under which kubeadm looks for its images, each with its default entrypoint, if any.
KUBE_IMAGES = tuple(f"registry.k8s.io/{name}:{KUBERNETES}" for name in
                    ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")) + ("registry.k8s.io/etcd:3.6.6-0",)
ENTRY_IMAGES = {"registry.k8s.io/coredns/coredns:v1.13.1": "coredns", "registry.k8s.io/pause:3.10": "pause",
                "registry.k8s.io/pause:3.10.1": "pause", FIREWALL_IMAGE: "firewall", **METALLB_IMAGES}
KUBE_LINKS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd", "nodenet", "hostpath-provisioner")
NODE_CHANGES = ('ENTRYPOINT ["/usr/local/bin/entrypoint", "/sbin/init"]', "CMD []", "ENV container=docker")
SEARCH = "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def run(*args: object, **options) -> subprocess.CompletedProcess:
    return subprocess.run([str(a) for a in args], check=True, **options)


def answers(*args: object) -> bool:
    return subprocess.run([str(a) for a in args], capture_output=True).returncode == 0


def wait(what: str, ready: Callable[[], bool], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not ready():
        if time.monotonic() > deadline:
            raise SystemExit(f"{what} was not ready in {seconds:.0f} s")
        time.sleep(0.3)


def name() -> str:
    """The node image of these sources."""
    folders = [SOURCE / each for each in programs.PROGRAMS if (SOURCE / each).is_dir()]
    made_of = programs.digest(SOURCE / "go.mod", SOURCE / "go.sum", SOURCE / "node", SOURCE / "nodeimage.py", *folders)
    return f"localhost/kindnode:{KUBERNETES}-{made_of[:8]}"


def exists() -> bool:
    return answers("docker", "image", "inspect", name())


def build() -> None:
    """Programs, roots, image: once for each state of the sources."""
    with ThreadPoolExecutor(1) as other:
        # Download Debian's packages while the compiler uses the cores.
        roots = other.submit(lambda: [rootfs(each) for each in ROOTS])
        programs.compile_programs()
        with programs.alone("images"):
            if not exists():
                say("making the node image (about a minute)")
                started = time.monotonic()
                programs_images()
                node_image()
                say(f"  {name()} after {time.monotonic() - started:.0f} s")
        roots.result()


def rootfs(root_name: str) -> Path:
    """A Debian root, unpacked once."""
    root = HOME / "roots" / root_name
    with programs.alone(f"{root_name}-root"):
        wanted = " ".join((SUITE, *ROOTS[root_name]))
        stamp = root / ".complete"
        if not stamp.exists() or stamp.read_text() != wanted:
            started = time.monotonic()
            remove(root)
            root.parent.mkdir(parents=True, exist_ok=True)
            unread = [f"--dpkgopt=path-exclude=/usr/share/{each}/*" for each in ("doc", "info", "locale", "man")]
            run("mmdebstrap", "--quiet", "--variant=minbase", *unread, f"--include={','.join(ROOTS[root_name])}", SUITE, root)
            stamp.write_text(wanted)
            say(f"  unpacked {root_name} from Debian's packages after {time.monotonic() - started:.0f} s")
    return root


def remove(root: Path) -> None:
    """Remove the leftovers of an interrupted run, but nothing that is still mounted there."""
    mounted = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    for place in sorted((each for each in mounted if each.startswith(f"{root}/")), reverse=True):
        run("umount", place)
    run("rm", "-rf", "--one-file-system", root)


def import_image(root: Path, image: str, *changes: str) -> None:
    options = [option for change in changes for option in ("-c", change)]
    with subprocess.Popen(["tar", "-C", str(root), "--one-file-system", "-c", "."], stdout=subprocess.PIPE) as tar:
        run("docker", "import", *options, "-", image, stdin=tar.stdout, stdout=subprocess.DEVNULL)


def programs_images() -> None:
    """One layer with all programs, under the names that a cluster asks for."""
    root = rootfs("tools")
    for program in ("kube", *set(ENTRY_IMAGES.values())):
        shutil.copy2(BIN / program, root / "usr/local/bin" / program)
    for link in KUBE_LINKS:
        (root / "usr/local/bin" / link).unlink(missing_ok=True)
        (root / "usr/local/bin" / link).symlink_to("kube")
    import_image(root, PROGRAMS_IMAGE, SEARCH)
    for image in KUBE_IMAGES:
        run("docker", "tag", PROGRAMS_IMAGE, image)
    for image, program in ENTRY_IMAGES.items():
        text = f'FROM {PROGRAMS_IMAGE}\nENTRYPOINT ["/usr/local/bin/{program}"]\n'
        run("docker", "build", "-q", "-t", image, "-", input=text.encode(), stdout=subprocess.DEVNULL)


def node_image() -> None:
    node = rootfs("node")
    furnish(node, programs.module_folder("sigs.k8s.io/kind") / "images/base/files")
    import_image(node, "localhost/kindnode:bare")
    images = HOME / "images.tar"
    run("docker", "save", "-o", images, PROGRAMS_IMAGE, *KUBE_IMAGES, *ENTRY_IMAGES)
    subprocess.run(["docker", "rm", "-f", "kindlab-build"], capture_output=True)
    # The images go into the node's own containerd; unpacked only on a running node, whose /var is no overlay.
    run("docker", "run", "-d", "--name", "kindlab-build", "--privileged", "-v", f"{images}:/images.tar:ro", "localhost/kindnode:bare",
        "containerd", stdout=subprocess.DEVNULL)
    ctr = ("docker", "exec", "kindlab-build", "ctr", "--namespace=k8s.io")
    wait("containerd", lambda: answers(*ctr, "version"))
    run(*ctr, "images", "import", "--no-unpack", "/images.tar", stdout=subprocess.DEVNULL)
    run("docker", "stop", "-t", "5", "kindlab-build", stdout=subprocess.DEVNULL)
    changes = [option for change in NODE_CHANGES for option in ("-c", change)]
    run("docker", "commit", *changes, "kindlab-build", name(), stdout=subprocess.DEVNULL)
    run("docker", "rm", "kindlab-build", stdout=subprocess.DEVNULL)
    images.unlink()


def furnish(root: Path, files: Path) -> None:
    """Turn a Debian root into a kind node: kind's own entrypoint and units, our binaries and manifests."""
    def put(source: Path, target: str, mode: int = 0o644) -> None:
        path = root / target
        path.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, path)
        path.chmod(mode)

    put(files / "usr/local/bin/entrypoint", "usr/local/bin/entrypoint", 0o755)
    for script in (files / "kind/bin").iterdir():
        put(script, f"kind/bin/{script.name}", 0o755)
    for folder in ("etc/default", "etc/sysctl.d", "etc/systemd/system", "etc/systemd/system/kubelet.service.d"):
        for file in (files / folder).iterdir():
            if file.is_file() and "fuse-overlayfs" not in file.name:
                put(file, f"{folder}/{file.name}")
    put(SOURCE / "node/containerd.toml", "etc/containerd/config.toml")
    put(SOURCE / "node/default-cni.yaml", "kind/manifests/default-cni.yaml")
    put(SOURCE / "node/default-storage.yaml", "kind/manifests/default-storage.yaml")
    put(SOURCE / "node/kubelet.yaml", "etc/kubelet.conf.d/10-lab.conf")
    options = (files / "etc/default/kubelet").read_text().strip()
    (root / "etc/default/kubelet").write_text(f"{options} --config-dir=/etc/kubelet.conf.d\n")
    (root / "kind/version").write_text(KUBERNETES)
    (root / "etc/kubernetes/manifests").mkdir(parents=True, exist_ok=True)
    shutil.copytree(root / "usr/lib/cni", root / "opt/cni/bin", dirs_exist_ok=True)
    put(BIN / "kube", "usr/bin/kube", 0o755)
    links = {"usr/bin/kubeadm": "kube", "usr/bin/kubelet": "kube", "usr/bin/kubectl": "kube", "sbin/init": "/lib/systemd/systemd",
             "usr/local/bin/containerd": "/usr/bin/containerd", "usr/local/bin/ctr": "/usr/bin/ctr", "usr/local/bin/runc": "/usr/sbin/runc",
             "etc/systemd/system/systemd-binfmt.service": "/dev/null"}
    for pattern in ("lib/systemd/system/sysinit.target.wants/systemd-tmpfiles-setup.service", "lib/systemd/system/multi-user.target.wants/*",
                    "etc/systemd/system/*.wants/*", "lib/systemd/system/local-fs.target.wants/*", "lib/systemd/system/basic.target.wants/*",
                    "lib/systemd/system/sockets.target.wants/*udev*", "lib/systemd/system/sockets.target.wants/*initctl*"):
        for unit in root.glob(pattern):
            unit.unlink()
    links |= {f"etc/systemd/system/multi-user.target.wants/{unit}.service": f"/etc/systemd/system/{unit}.service"
              for unit in ("kubelet", "containerd", "undo-mount-hacks")}
    for link, target in links.items():
        path = root / link
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(target)
    journald = root / "etc/systemd/journald.conf"
    if "ReadKMsg=no" not in journald.read_text():
        journald.write_text(journald.read_text() + "ReadKMsg=no\n")


def base(image: str) -> None:
    """An image with the project's Python, for `docker build --build-arg BASE_IMAGE=IMAGE`."""
    root = rootfs("python")
    # Debian's Python is too old. This one lies where the official image has its own, and likewise has no bytecode.
    version = (SOURCE.parents[1] / ".python-version").read_text().strip()
    shutil.rmtree(root / "usr/local")
    run("micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel=conda-forge", "--no-pyc", "--copy",
        "--relocate-prefix=/usr/local", f"--prefix={root}/usr/local", f"python={version}.*=*_cp{version.replace('.', '')}")
    # The machine's own CA bundle: a package index may be reached through a proxy whose CA only the machine knows.
    shutil.copyfile("/etc/ssl/certs/ca-certificates.crt", root / "etc/ssl/certs/ca-certificates.crt")
    import_image(root, image, SEARCH, "ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt", "ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt")
