"""The lab's Go programs: one module, so that what they share (most of Kubernetes' libraries) is compiled once."""
from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

SOURCE = Path(__file__).resolve().parent
HOME = Path(os.environ.get("KINDLAB_HOME", Path.home() / ".cache" / "kindlab"))
BIN = HOME / "bin"
KUBERNETES, METALLB = "v1.35.4", "v0.15.3"
# File in BIN -> package: a folder beside this file, or of others, and pinned in a tools.go.
PROGRAMS = {
    "kube": "./kube", "pause": "./pause", "coredns": "./coredns", "firewall": "./firewall",
    "kind": "sigs.k8s.io/kind", "helm": "helm.sh/helm/v3/cmd/helm",
    "controller": "go.universe.tf/metallb/controller", "speaker": "go.universe.tf/metallb/speaker",
}
# The linker drops debug information, so the compiler need not spend time on it.
BUILD_FLAGS = ("-trimpath", "-gcflags=all=-dwarf=false")
HELM_DEFAULTS = "helm.sh/helm/v3/pkg/chartutil"
SAY_EVERY_SECONDS = 20


def say(text: str) -> None:
    print(f"kindlab: {text}", file=sys.stderr, flush=True)


def go() -> str:
    found = shutil.which("go", path=f"{os.environ.get('PATH', '')}:/usr/local/go/bin")
    if found is None:
        raise SystemExit("there is no Go compiler")
    return found


def environment() -> dict[str, str]:
    # The compiler's processes are short-lived: delaying garbage collection saves a tenth of their
    # time.
    return {**os.environ, "CGO_ENABLED": "0", "GOGC": "400"}


@contextmanager
def alone(name: str) -> Iterator[None]:
    """Hold an exclusive lock: parallel tests may need the same program at once."""
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / f"{name}.lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def digest(*paths: Path) -> str:
    """Hash files, and all files in folders."""
    files = sorted(file for path in paths for file in ([path] if path.is_file() else path.rglob("*")) if file.is_file())
    total = hashlib.sha256()
    for file in files:
        total.update(str(file.relative_to(SOURCE)).encode() + b"\0" + hashlib.sha256(file.read_bytes()).digest())
    return total.hexdigest()


def sources(name: str) -> str:
    """Return a hash of a program's sources."""
    own = [SOURCE / name] if PROGRAMS[name].startswith("./") else []
    return digest(SOURCE / "go.mod", SOURCE / "go.sum", *own)


def compile_programs(names: Iterable[str] = tuple(PROGRAMS)) -> None:
    """Compile the programs that are missing or out of date."""
    BIN.mkdir(parents=True, exist_ok=True)
    with alone("programs"):
        wanted = [name for name in names if not (BIN / name).exists() or not is_current(name)]
        if not wanted:
            return
        build([PROGRAMS[name] for name in wanted])
        for name in wanted:
            stamp(name).write_text(sources(name))
        (BIN / "kubectl").unlink(missing_ok=True)
        (BIN / "kubectl").symlink_to("kube")


def stamp(name: str) -> Path:
    return BIN / f".{name}.sources"


def is_current(name: str) -> bool:
    return stamp(name).exists() and stamp(name).read_text() == sources(name)


def build(packages: list[str]) -> None:
    """One call for all: each package is compiled once, and the cores are busy until the end."""
    say(f"fetching the sources of {' '.join(packages)}")
    listed = subprocess.run([go(), "list", *BUILD_FLAGS, "-deps", "-f", "{{if .Stale}}{{.ImportPath}}{{end}}", *packages],
                            cwd=SOURCE, env=environment(), stdout=subprocess.PIPE, text=True, check=True)
    total, done = len(listed.stdout.split()), 0
    started = said = time.monotonic()
    say(f"compiling {total} packages (all of them, about 3,400, take some 12 minutes on 2 cores)")
    major, minor, _ = KUBERNETES.removeprefix("v").split(".")
    version = {"gitVersion": KUBERNETES, "gitMajor": major, "gitMinor": minor}
    flags = "-s -w " + " ".join(f"-X k8s.io/component-base/version.{key}={value}" for key, value in version.items())
    # As in Helm's own builds. Without these, `helm template` assumes Kubernetes 1.20.
    flags += f" -X {HELM_DEFAULTS}.k8sVersionMajor={major} -X {HELM_DEFAULTS}.k8sVersionMinor={minor}"
    errors: list[str] = []
    with subprocess.Popen([go(), "build", "-v", *BUILD_FLAGS, "-ldflags", flags, "-o", f"{BIN}/", *packages],
                          cwd=SOURCE, env=environment(), stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            is_package = " " not in line.strip() and not line.startswith("#")
            done += is_package
            errors += [] if is_package else [line]
            if time.monotonic() - said > SAY_EVERY_SECONDS:
                said = time.monotonic()
                say(f"  {done} of {total} packages after {said - started:.0f} s")
    if process.returncode:
        raise SystemExit(f"go build failed:\n{''.join(errors[-40:])}")
    say(f"  compiled and linked after {time.monotonic() - started:.0f} s")


def module_folder(path: str) -> Path:
    """Return the source folder of one of the programs' modules."""
    run = subprocess.run([go(), "mod", "download", "-json", path], cwd=SOURCE, env=environment(), stdout=subprocess.DEVNULL)
    run.check_returncode()
    found = subprocess.run([go(), "list", "-m", "-f", "{{.Dir}}", path], cwd=SOURCE, env=environment(), stdout=subprocess.PIPE, text=True, check=True)
    return Path(found.stdout.strip())
