"""Runs the static checks that its arguments name, or all, and reports each that fails."""

import subprocess
import sys

from tools import commands

BIN = commands.ROOT / ".venv" / "bin"
PACKAGES = ("oned", "onezone_operator", "lab", "proof", "benchmarks", "tools")
CHECKS = {
    "lint": ("ruff", "check", "."),
    "format": ("ruff", "format", "--check", "."),
    "types": ("mypy", *(f"--package={name}" for name in PACKAGES)),
    "imports": ("lint-imports", "--no-logo"),
    "bodies": ("python", "-m", "tools.body_searches"),
    "scripts": ("python", "-m", "tools.javascript"),
    "generated": ("python", "-m", "tools.generate", "--check"),
    "site": ("python", "-m", "tools.site"),
}


def main() -> None:
    failed = []
    for name in sys.argv[1:] or CHECKS:
        program, *arguments = CHECKS[name]
        commands.say(f"== {name}: {program} {' '.join(arguments)}")
        if subprocess.run([BIN / program, *arguments], cwd=commands.ROOT, check=False).returncode:
            failed.append(name)
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
