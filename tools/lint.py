#!/usr/bin/env python3
"""Runs the static checks that its arguments name, or all, and reports each that fails."""

from __future__ import annotations

import os
import subprocess
import sys

import commands

BIN = commands.ROOT / ".venv" / "bin"
SCRIPTS = (
    "tools/cloud",
    "tools/cluster",
    "tools/crds",
    "tools/deps",
    "tools/image",
    "tools/lint",
    "tools/reference",
    "tools/test",
)
"""Programs whose names do not tell ruff that they are Python."""
PACKAGES = ("oned", "onezone_operator", "lab", "proof", "benchmarks")
CHECKS = {
    "lint": ("ruff", "check", ".", *SCRIPTS),
    "format": ("ruff", "format", "--check", ".", *SCRIPTS),
    "types": ("mypy", *(f"--package={name}" for name in PACKAGES)),
    "types of tools": ("mypy", "tools"),
    "imports": ("lint-imports", "--no-logo"),
    "generated tables": ("python", "tools/tables", "--check"),
    "generated CRDs": ("python", "tools/crds", "--check"),
    "generated pages": ("python", "tools/reference", "--check"),
    "generated runbooks": ("python", "tools/runbooks.py", "--check"),
}


def main() -> None:
    """Run the checks."""
    failed = []
    for name in sys.argv[1:] or CHECKS:
        program, *arguments = CHECKS[name]
        commands.say(f"== {name}: {program} {' '.join(arguments)}")
        env = os.environ | {"MYPYPATH": "tools"} if name == "types of tools" else None
        if subprocess.run(
            [BIN / program, *arguments], cwd=commands.ROOT, env=env, check=False
        ).returncode:
            failed.append(name)
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
