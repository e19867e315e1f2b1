"""Defines a part: tests that run together."""

from dataclasses import dataclass

SUITES = ("proof/tests", "tests")


@dataclass(frozen=True)
class Part:
    """Tests that run together.

    Attributes:
        description: what it runs, as Markdown for the table in docs/development.
        tests: prefixes of test IDs, in which one ``*`` may stand for a test's name.
        command: arguments of Python, for a part that is not run by pytest.
        inputs: keys of INPUT_GROUPS. A change to one makes a slow part due. Its test files, what
            they import and the pages that they name are inputs without being listed.
        needs: keys of PREPARATIONS.
        workers_per_cpu: pytest processes; 0 runs one test at a time.
        background: it only computes, and runs on the CPU time that the other parts leave.
        kind_workers: the worker nodes of its cluster, if not those of kind-config.yaml.
        shared_hosts: parts with the same word use the same full hosts, in their declared order.
    """

    name: str
    description: str = ""
    tests: tuple[str, ...] = ()
    command: str = ""
    inputs: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    workers_per_cpu: int = 2
    background: bool = False
    kind_workers: int | None = None
    shared_hosts: str = ""

    @property
    def needs_cluster(self) -> bool:
        return "cluster images" in self.needs

    @property
    def paths(self) -> list[str]:
        """The files and directories from which pytest has to collect."""
        if self.needs_cluster:
            return ["tests/e2e"]
        return sorted({test.partition("::")[0] for test in self.tests}) or list(SUITES)


def files(directory: str, names: str) -> tuple[str, ...]:
    """Return the path ``directory/test_<name>.py`` for each word of ``names``."""
    return tuple(f"{directory}/test_{name}.py" for name in names.split())
