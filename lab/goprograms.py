"""Builds the Go programs that tests and benchmarks run.

``make prepare`` compiles each version of their sources once, so that no test waits for a compiler.
A folder with a `go.mod` pins each program, and the binaries stay in the user's cache.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab.processes import BenchmarkError

__all__ = [
    "ACTIONLINT",
    "ARGO_CD",
    "CERT_MANAGER",
    "FLUX",
    "HELM",
    "KSTATUS",
    "KUBERNETES",
    "NFPM",
    "S3_SERVER",
    "VELERO",
    "GoProgram",
    "NotBuilt",
]

ROOT = Path(__file__).resolve().parents[1]
CACHE = Path(os.environ.get("ONEZONE_CACHE", Path.home() / ".cache" / "onezone")) / "go"
KINDLAB = ROOT / "lab" / "kindlab" / "kindlab"
KINDLAB_BIN = Path(os.environ.get("KINDLAB_HOME", Path.home() / ".cache" / "kindlab")) / "bin"
SOURCES = ("go.mod", "go.sum", "main.go")
QUICK_BUILD = ("-trimpath", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w")
"""No optimisation and no debug information: these programs run for less time than they compile."""
REPORT_SECONDS = 10
TAIL_LINES = 20


class NotBuilt(BenchmarkError):
    """The program is not on this machine."""


@dataclass(frozen=True, slots=True)
class GoProgram:
    """A Go program.

    Attributes:
        name: the binary's name.
        source: folder with `go.mod` and `go.sum`, and with `main.go` if the program is our own.
        package: its import path; None for a program that `kindlab` builds.
        flags: for `go build`.
    """

    name: str
    source: Path
    package: str | None = "."
    flags: tuple[str, ...] = QUICK_BUILD

    @property
    def path(self) -> Path:
        """The binary's path for the current sources."""
        if self.package is None:
            return KINDLAB_BIN / self.name
        files = [path for name in SOURCES if (path := self.source / name).exists()]
        pinned = hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()
        return CACHE / f"{self.name}-{pinned[:16]}"

    def binary(self) -> Path:
        """The program.

        Raises:
            NotBuilt: it is still to be compiled.
        """
        if not self.path.exists():
            raise NotBuilt(f"{self.name} is not compiled yet: make prepare")
        return self.path

    def build(self) -> None:
        """Compile it if necessary, and print the progress.

        Raises:
            NotBuilt: Go is missing, or the modules cannot be downloaded.
        """
        environment = _environment()
        if self.package is None:  # kindlab checks by itself whether it is up to date.
            if subprocess.run([KINDLAB, self.name], env=environment, check=False).returncode:
                raise NotBuilt(f"{self.name} was not compiled")
            return
        with _alone(CACHE / f"{self.name}.lock"):
            if self.path.exists():
                return
            temporary = self.path.with_name(f".{self.path.name}")
            self._compile("go", "build", *self.flags, "-o", str(temporary), self.package)
            temporary.replace(self.path)

    def module_folder(self, module: str) -> Path:
        """Return the source folder of one of the program's modules."""
        return Path(self._go("list", "-m", "-f", "{{.Dir}}", module).strip())

    def _compile(self, *command: str) -> None:
        """Run a command that compiles, and count the packages that the compiler names."""
        started = reported = time.monotonic()
        print(f"compiling {self.name}, once", flush=True)
        packages = len(self._go("list", "-e", "-deps", command[-1]).splitlines())
        verbose = {"GOFLAGS": f"{os.environ.get('GOFLAGS', '')} -v".strip()}
        lines: list[str] = []
        with subprocess.Popen(
            command,
            cwd=self.source,
            env=_environment() | verbose,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            assert process.stdout is not None
            for line in process.stdout:
                lines.append(line)
                now = time.monotonic()
                if now > reported + REPORT_SECONDS:
                    reported = now
                    done = f"{len(lines)} of at most {packages} packages"
                    print(f"  {self.name}: {done}, {now - started:.0f} s", flush=True)
        if process.returncode:
            raise NotBuilt(f"{self.name} was not compiled:\n{''.join(lines[-TAIL_LINES:])}")
        print(f"  {self.name}: done in {time.monotonic() - started:.0f} s", flush=True)

    def _go(self, *words: str) -> str:
        done = subprocess.run(
            ["go", *words],
            cwd=self.source,
            env=_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise NotBuilt(f"go {words[0]} for {self.name} failed: {done.stderr.strip()[-500:]}")
        return done.stdout


KUBERNETES = GoProgram("kube", KINDLAB.parent / "kube", None)
"""One binary with all of Kubernetes and etcd, which is enough for an API server without nodes."""
HELM = GoProgram("helm", KINDLAB.parent / "helm", None)
S3_SERVER = GoProgram(
    "versitygw", ROOT / "tests" / "s3", "github.com/versity/versitygw/cmd/versitygw"
)
CERT_MANAGER = GoProgram("certmanager", ROOT / "tests" / "certmanager")
ACTIONLINT = GoProgram(
    "actionlint", ROOT / "tests" / "workflows", "github.com/rhysd/actionlint/cmd/actionlint"
)
KSTATUS = GoProgram("kstatus", ROOT / "tests" / "gitops" / "kstatus")
NFPM = GoProgram(
    "nfpm", ROOT / "packaging" / "nfpm", "github.com/goreleaser/nfpm/v2/cmd/nfpm", ("-trimpath",)
)
"""Optimised, since it compresses whole packages."""
FLUX = tuple(
    GoProgram(name, ROOT / "tests" / "gitops" / "flux", f"github.com/fluxcd/{name}")
    for name in ("source-controller", "kustomize-controller", "helm-controller")
)
"""Flux's controllers, in one module so that what they share compiles once."""
ARGO_CD = GoProgram("argocd", ROOT / "tests" / "gitops" / "argocd")
_VELERO = ROOT / "tests" / "velero"
VELERO = (
    GoProgram("velero", _VELERO, "github.com/vmware-tanzu/velero/cmd/velero"),
    GoProgram(
        "velero-aws", _VELERO, "github.com/vmware-tanzu/velero-plugin-for-aws/velero-plugin-for-aws"
    ),
    GoProgram("velero-kind", _VELERO),
)
"""Velero, its plugin for S3, and ours for snapshots of kind's volumes."""


@contextmanager
def _alone(lock: Path) -> Iterator[None]:
    """Hold an exclusive file lock."""
    lock.parent.mkdir(parents=True, exist_ok=True)
    with lock.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _environment() -> dict[str, str]:
    search = f"{os.environ.get('PATH', '')}:/usr/local/go/bin"
    if shutil.which("go", path=search) is None:
        raise NotBuilt("there is no Go compiler")
    return {**os.environ, "PATH": search, "CGO_ENABLED": "0", "GOGC": "400"}


def main() -> None:
    """Compile the programs that the command line names, or all but the largest."""
    usual = (KUBERNETES, HELM, S3_SERVER, CERT_MANAGER, ACTIONLINT, KSTATUS, NFPM)
    known = {program.name: program for program in (*usual, *FLUX, ARGO_CD, *VELERO)}
    for program in [known[name] for name in sys.argv[1:]] or usual:
        try:
            program.build()
        except NotBuilt as error:
            if os.environ.get("CI") == "true":
                sys.exit(f"error: {error}")
            print(f"note: tests that need {program.name} will be skipped: {error}")


if __name__ == "__main__":
    main()
