"""Creates .venv from the locked, hashed requirements, with the repository's packages editable.

It needs no root and installs no system package.
"""

from __future__ import annotations

import argparse
import hashlib
import importlib.util
import os
import platform
import sys
import venv
from pathlib import Path
from tempfile import TemporaryDirectory

from tools import commands
from tools.envs import pip_wheel

VENV = commands.ROOT / ".venv"
PYTHON = VENV / "bin" / "python"
STAMP = VENV / ".installed"
"""Tells make that everything is installed."""
RUNTIME_STAMP = VENV / ".runtime"
"""Holds the digest of what oned was installed from."""

# Most modules are never imported; Python compiles the others when they are.
INSTALL = ("--disable-pip-version-check", "install", "-q", "--no-compile")
LOCKED = (PYTHON, "-m", "pip", *INSTALL, "--require-hashes", "-r")
EDITABLE = (PYTHON, "-m", "pip", *INSTALL, "--no-deps", "--no-build-isolation", "-e")


def is_new_enough(python: Path | str) -> bool:
    """Whether this interpreter runs, and has the version of .python-version or a later one."""
    floor = tuple(map(int, commands.PYTHON_VERSION.split(".")))
    return commands.answers(python, "-c", f"import sys; sys.exit(sys.version_info < {floor})")


def runtime_digest() -> str:
    """Return a digest that changes when oned needs reinstalling, as after moving the checkout."""
    digest = hashlib.sha256(os.fsencode(commands.ROOT))
    for name in ("requirements/oned.txt", "oned/pyproject.toml"):
        digest.update((commands.ROOT / name).read_bytes())
    return digest.hexdigest()


def has_runtime() -> bool:
    """Whether oned is installed and up to date."""
    return (
        RUNTIME_STAMP.exists()
        and RUNTIME_STAMP.read_text() == runtime_digest()
        and commands.answers(PYTHON, "-c", "import oned.base.constants")
    )


def create_venv(*, recreate: bool) -> None:
    """Create the environment, unless it is new enough, has a working pip and may stay."""
    if not recreate and is_new_enough(PYTHON) and commands.answers(PYTHON, "-c", "import pip"):
        return
    commands.say(f"creating .venv with Python {platform.python_version()}")
    has_ensurepip = importlib.util.find_spec("ensurepip") is not None
    venv.create(VENV, clear=True, with_pip=has_ensurepip)
    if not has_ensurepip:
        with TemporaryDirectory() as folder:
            wheel = pip_wheel.download(Path(folder))
            commands.run(PYTHON, wheel / "pip", *INSTALL, "--no-index", wheel)


def install_runtime() -> None:
    """Install oned and its dependencies; the build tools stay out of the environment."""
    commands.say("installing oned and its locked dependencies")
    commands.run(*LOCKED, "requirements/oned.txt")
    with TemporaryDirectory() as build_tools:
        commands.run(*LOCKED, "requirements/build.txt", "--target", build_tools)
        commands.run(*EDITABLE, "oned", env={**os.environ, "PYTHONPATH": build_tools})


def install_everything() -> None:
    """Install both packages and the development tools."""
    commands.say("installing the locked dependencies")
    commands.run(*LOCKED, "requirements/dev.txt")
    commands.run(*EDITABLE, "oned", "-e", "operator")
    STAMP.touch()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runtime", action="store_true", help="install only what oned needs")
    parser.add_argument("--recreate", action="store_true", help="replace .venv, with this Python")
    given = parser.parse_args()
    if given.runtime and not given.recreate and has_runtime():
        return
    if not is_new_enough(sys.executable):
        commands.fail(
            f"Python {commands.PYTHON_VERSION} is needed, and this is {platform.python_version()}",
            next_command=f"give make PYTHON=…/python{commands.PYTHON_VERSION}",
        )
    install = install_runtime if given.runtime else install_everything
    try:
        create_venv(recreate=given.recreate)
        install()
        RUNTIME_STAMP.write_text(runtime_digest())
    except OSError as error:
        commands.fail(f"cannot set up {VENV}: {error}")


if __name__ == "__main__":
    main()
