"""Installs a version of the agent atomically.

The leader runs this file's text with ``python3 -c``. The argument is the version's directory, and
standard input has its files as JSON. Old Pythons must be able to parse this file, so that it can
report that they are too old.
"""

import json
import os
import shutil
import sys
import tempfile
from pathlib import Path

PYTHON_MIN = (3, 9)
"""Written by ``make generate``, from ``protocol.oldest``."""


def install(target: Path, files: "dict[str, str]") -> None:
    """Create the directory ``target`` atomically, with ``files``, which maps relative paths to
    contents.

    A version that is already installed there is kept.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    staging = Path(tempfile.mkdtemp(prefix=".new-", dir=target.parent))
    try:
        for name, text in files.items():
            (staging / name).parent.mkdir(parents=True, exist_ok=True)
            (staging / name).write_text(text, "utf-8")
        for path in [*staging.rglob("*"), staging]:
            descriptor = os.open(path, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)
        staging.rename(target)
    except OSError:
        shutil.rmtree(staging)
        # Another server may have installed the same version meanwhile.
        if not target.is_dir():
            raise


def main() -> None:
    """Check the version of Python, and install the files. Exit with advice on a failure."""
    if sys.version_info < PYTHON_MIN:
        wanted = ".".join(map(str, PYTHON_MIN))
        sys.exit(
            f"its python3 is older than {wanted}. Install a newer one there, such as python3.11, "
            "and run `ln -s /usr/bin/python3.11 /usr/local/bin/python3`."
        )
    os.umask(0o077)
    try:
        install(Path(sys.argv[1]), json.load(sys.stdin))
    except OSError as error:
        sys.exit(f"{error}. Check owner and space there: `ls -ld ~oneadmin; df -h ~oneadmin`.")


if __name__ == "__main__":
    main()
