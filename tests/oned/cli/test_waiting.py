"""Which commands take ``--wait``, and how they deal with failures and outages."""

from importlib import import_module
from itertools import repeat
from types import SimpleNamespace

import pytest
from lxml import etree

from oned.cli import programs
from oned.cli.declare import vm_methods
from oned.cli.toolkit import job_runs
from tests.oned.resources.support.decisions import METHODS

WITHOUT_OPERATION = {
    *("chmod", "chown", "lock", "unlock", "rename", "update", "save", "disksnapshotrename"),
    *("schedadd", "schedupdate", "scheddelete", "vmgroupadd", "vmgroupdel"),
    *("priority", "addforward", "delforward"),
}
HANDWRITTEN = {
    "vm": {"exec": "exec", "retryexec": "exec-retry", "save": "save"},
    "vrouter": {"instantiate": "instantiate"},
    "template": {"instantiate": "instantiate"},
    "backupjob": {},
}
"""By method, the commands that wait, and are not built from declarations."""


@pytest.mark.parametrize("noun", HANDWRITTEN)
def test_every_method_that_starts_an_operation_has_commands_that_wait(noun):
    prefix = f"one.{noun}."
    writes = {
        name for name in METHODS.names() if name.startswith(prefix) and METHODS.get(name).writes
    }
    others = {name.removeprefix(prefix) for name in writes - vm_methods.METHODS}
    immediate = {"cancelexec"} if noun == "vm" else {"allocate", "clone", "delete"}
    assert others <= {*WITHOUT_OPERATION, *immediate, *HANDWRITTEN[noun]}
    declared = import_module(f"oned.cli.programs.one{noun}").PROGRAM.commands
    methods = {command.name: f"{prefix}{command.method or command.name}" for command in declared}
    waiting = {name: method for name, method in methods.items() if method in vm_methods.METHODS}
    waiting |= {name: prefix + verb for verb, name in HANDWRITTEN[noun].items()}
    assert writes & vm_methods.METHODS <= set(waiting.values())
    commands = programs.load(f"one{noun}").commands
    for name in waiting:
        assert any("--wait" in option.opts for option in commands[name].params), name


@pytest.mark.parametrize(
    ("listed", "status"),
    [
        ("OUTDATED", "open"),
        ("BACKING_UP", "open"),
        ("UPDATED", "done"),
        ("ERROR", "failed"),
        ("NO", "failed"),
    ],
)
def test_a_job_is_done_when_its_remaining_vms_are_backed_up(listed, status):
    members = "<TEMPLATE><BACKUP_VMS>1,3</BACKUP_VMS></TEMPLATE>"
    job = etree.fromstring(f"<JOB>{members}<{listed}_VMS><ID>1</ID></{listed}_VMS></JOB>")
    assert job_runs.outcome(job, frozenset({1, 2}))[0] == status


@pytest.fixture
def reboot(run, front_end, refusal):
    """Run ``reboot --wait`` while polls give these statuses in turn; None is an outage."""

    def reboot(*statuses, answer=7, outputs="", option="--wait"):
        remaining = iter(statuses)
        percents = iter(outputs) if outputs else repeat(4)

        def outcome(_vm, *request):
            assert request in ((), ("one.vm.action", 5))
            if (status := next(remaining) if request else "none") is None:
                return refusal("No leader")
            fields = f"<STATUS>{status}</STATUS><STATE>RUNNING</STATE><MESSAGE>Why</MESSAGE>"
            return f"<OUTCOME><POSITION>5</POSITION>{fields}</OUTCOME>"

        front_end.headers = {"X-One-Failure": "unknown"}
        front_end.answers = {
            "one.vm.action": answer,
            "one.vm.outcome": outcome,
            "one.vm.operations": lambda *_: (
                f"<A><OPERATION><ORDER><OUTPUT>{next(percents)}%</OUTPUT></ORDER></OPERATION></A>"
            ),
        }
        return run(programs.load("onevm"), "reboot", 7, option, "--endpoint", front_end.endpoint)

    return reboot


@pytest.mark.parametrize(
    ("status", "code", "text"),
    [
        ("done", 0, "done, now RUNNING"),
        ("failed", 255, "failed, now RUNNING: Why. See: onevm log 7"),
        ("none", 255, "outcome unknown"),
    ],
)
def test_the_outcome_after_an_outage_decides_the_exit_code(reboot, status, code, text):
    result = reboot("open", None, status)
    assert (result.code, result.out) == (code, "")
    assert result.err.startswith(f"VM 7: waiting: RUNNING, Why, 4%\nVM 7: {text}")


@pytest.mark.parametrize(
    ("option", "outputs", "text"),
    [
        ("--wait", "1234", "done"),
        ("--wait", "1222", "not finished after 3600 s without progress"),
        ("--wait-timeout=3600", "1234", "not finished after 3600 s, and"),
    ],
)
def test_progress_postpones_only_the_default_timeout(reboot, monkeypatch, option, outputs, text):
    pauses = []
    clock = SimpleNamespace(sleep=pauses.append, monotonic=lambda: 2000 * len(pauses))
    monkeypatch.setattr("oned.cli.toolkit.waiting.time", clock)
    assert f"VM 7: {text}" in reboot(*["open"] * 4, "done", outputs=outputs, option=option).err


def test_a_call_whose_outcome_stays_unknown_is_not_awaited(reboot, front_end, refusal):
    assert reboot("done", answer=refusal("Leader lost")).code == 255
    assert [call[0] for call in front_end.calls].count("one.vm.action") == 1


@pytest.mark.parametrize(
    "case", ["onevm start resume", "onevm delete terminate", "oneimage rm delete"]
)
def test_a_familiar_verb_suggests_the_command(run, case):
    program, typed, meant = case.split()
    result = run(programs.load(program), typed, 7)
    assert (result.code, result.err) == (
        255,
        f"No such command '{typed}'. Did you mean '{meant}'?\n",
    )


@pytest.mark.parametrize("command", ["poweroff", "terminate", "undeploy", "migrate"])
def test_the_help_says_what_happens_to_a_slow_guest(run, command):
    assert "SHUTDOWN_TIMEOUT" in run(programs.load("onevm"), command, "--help").out
