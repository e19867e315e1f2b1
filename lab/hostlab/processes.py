"""Commands, and the lab's processes, which outlive the program that starts them."""

import os
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from lab.processes import BenchmarkError, wait_until

PATH = "/usr/sbin:/usr/bin"
MARK = "HOSTLAB_PROCESS"
"""The variable that names a process's PID file. A PID alone may have been reused."""


class LabError(BenchmarkError):
    """The lab cannot do what was asked."""


def run(*command: object, stdin: str = "") -> str:
    """The output of a command that must succeed."""
    words = [str(word) for word in command]
    done = subprocess.run(words, check=False, capture_output=True, text=True, input=stdin)
    if done.returncode:
        problem = done.stderr.strip() or done.stdout.strip()
        raise LabError(f"{' '.join(words)}: exit code {done.returncode}\n{problem}")
    return done.stdout


def succeeds(*command: object) -> bool:
    try:
        run(*command)
    except LabError:
        return False
    return True


def start(pid_file: Path, *command: object) -> None:
    """Start a command that creates a network namespace, and wait until it has."""
    recorded = ["sh", "-c", 'echo $$ >"$0"; exec "$@"', str(pid_file), *map(str, command)]
    with pid_file.with_suffix(".log").open("a") as log:
        subprocess.run(
            ["setsid", "--fork", *recorded],
            env={"PATH": PATH, MARK: str(pid_file)},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            check=True,
        )
    ours = Path("/proc/thread-self/ns/net").readlink()
    wait_until(
        lambda: (pid := pid_of(pid_file)) != 0 and Path(f"/proc/{pid}/ns/net").readlink() != ours,
        f"started: {pid_file.stem} (see {log.name})",
    )


def pid_of(pid_file: Path) -> int:
    """The process that was started with this file, or 0."""
    try:
        pid = int(pid_file.read_text())
    except OSError, ValueError:
        return 0
    return pid if _pid_file(pid) == pid_file else 0


def stop(pid_file: Path) -> None:
    """Kill a process. Its child, if any, is a host's PID 1, with which the whole host ends."""

    def is_gone() -> bool:
        if pid := pid_of(pid_file):
            with suppress(FileNotFoundError, ProcessLookupError):
                children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
                os.kill(int(children[0]) if children else pid, signal.SIGKILL)
        return not pid

    wait_until(is_gone, f"stopped: {pid_file.stem}")


def kill_orphans(folder: Path) -> set[Path]:
    """Kill the processes of a lab whose folder was deleted; returns their PID files."""
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        pid_file = _pid_file(int(process.name))
        if pid_file and pid_file.parent == folder:
            found.add(pid_file)
            with suppress(ProcessLookupError):
                os.kill(int(process.name), signal.SIGKILL)
    return found


def _pid_file(pid: int) -> Path | None:
    try:
        environment = Path(f"/proc/{pid}/environ").read_bytes()
    except OSError:
        return None
    found = re.search(f"(?:^|\0){MARK}=([^\0]+)", os.fsdecode(environment))
    return Path(found[1]) if found else None
