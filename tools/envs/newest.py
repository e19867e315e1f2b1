"""Creates build/newest, a virtual environment with the newest dependencies of both programs.

The test tools keep their locked versions. Neither .venv nor the lock files change.
"""

import argparse
import sys
import tomllib

from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet

from tools import commands

DISTRIBUTIONS = ("oned", "operator")
_VENV = commands.ROOT / "build" / "newest"


def read_bounds(distribution: str) -> dict[str, SpecifierSet]:
    """Return the allowed versions of each dependency that has an upper bound, by its name."""
    settings = tomllib.loads((commands.ROOT / distribution / "pyproject.toml").read_text())
    return {
        requirement.name: requirement.specifier
        for requirement in map(Requirement, settings["project"]["dependencies"])
        if any(clause.operator in ("<", "<=", "==", "~=") for clause in requirement.specifier)
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bounds", choices=("keep", "ignore"), default="keep")
    bounds = parser.parse_args().bounds
    uv = (sys.executable, "-m", "uv")
    install = (*uv, "pip", "install", "--python", _VENV)
    commands.run(*uv, "venv", "--quiet", "--clear", "--seed", "--python", sys.executable, _VENV)
    commands.run(*install, "--quiet", "--require-hashes", "-r", "requirements/dev.txt")
    options = [f"--editable={name}" for name in DISTRIBUTIONS]
    if bounds == "ignore":
        overrides = _VENV / "overrides.txt"
        libraries = {library for name in DISTRIBUTIONS for library in read_bounds(name)}
        overrides.write_text("\n".join(sorted(libraries)))
        options.append(f"--overrides={overrides}")
    commands.run(*install, "--upgrade", *options)  # It prints each version that changes.


if __name__ == "__main__":
    main()
