"""Pushes images and charts to an OCI registry, with the credentials of `docker login`."""

import re
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tools import commands
from tools.artifacts import oci

NAME = re.compile(
    r"(?P<host>[a-z0-9]+([.-]+[a-z0-9]+)*)(?P<port>:\d{1,5})?(/[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*)*"
)
LOOPBACK = re.compile(r"localhost|127(\.\d{1,3}){3}")
ABSENT = re.compile(r"(?i)(manifest|name).unknown|not found|denied|unauthorized|forbidden")
"""How registries say that they lack a tag. Many deny access to a repository that does not exist."""
SECONDS = 120


@dataclass(frozen=True)
class Registry:
    """A registry's host, and the path under which the repositories are."""

    name: str
    is_local: bool
    """It is on loopback. Only such a registry may use plain HTTP, as with Docker."""

    @classmethod
    def parse(cls, text: str) -> Registry:
        """Return the registry that a user has named, or exit."""
        name = text.strip().rstrip("/")
        found = NAME.fullmatch(name)
        # Docker would take any other first word for an account on Docker Hub.
        if not found or not ("." in found["host"] or found["port"] or found["host"] == "localhost"):
            commands.fail(
                f"REGISTRY is {text!r}, but must be <host>[:<port>][/<path>] in lower case, "
                "without a scheme or a tag",
                next_command="make publish REGISTRY=registry.example.org/onezone",
            )
        return cls(name, is_local=bool(LOOPBACK.fullmatch(found["host"])))

    def digest(self, reference: str) -> str | None:
        """Return the digest of ``<repository>:<tag>``, or None if the registry does not show it."""
        command = ["skopeo", f"--command-timeout={SECONDS}s", "inspect", "--raw"]
        command += [f"--tls-verify={not self.is_local}", f"docker://{self.name}/{reference}"]
        done = subprocess.run(command, capture_output=True, check=False)
        if done.returncode == 0:
            return oci.digest_of(done.stdout)
        if not ABSENT.search(problem := done.stderr.decode().strip()):
            commands.fail(f"cannot read {self.name}/{reference}: {problem}")
        return None

    def push_image(self, layout: Path, reference: str) -> None:
        """Push an OCI layout's index with all its images, unchanged."""
        options = ("--all", "--preserve-digests", f"--dest-tls-verify={not self.is_local}")
        command = [*oci.COPY, *options, f"oci:{layout}", f"docker://{self.name}/{reference}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            commands.fail(
                f"cannot push {self.name}/{reference}: {done.stderr.strip()}",
                next_command=f"check the name, or docker login {self.name.partition('/')[0]}",
            )

    def push_chart(self, package: Path, reference: str) -> str:
        """Push a chart, which Helm stores under ``reference``, and return its digest."""
        options = ["--plain-http"] if self.is_local else []
        commands.run("helm", "push", *options, package, f"oci://{self.name}", quiet=True)
        return self.digest(reference) or commands.fail(f"cannot read {self.name}/{reference}")
