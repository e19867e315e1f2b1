"""A command runs at most once, and only a failure of its host or guest loses its result."""

from proof.sim.cloud.evidence import Evidence, Findings
from proof.sim.cloud.tables import Vm


def after_entry(evidence: Evidence) -> Findings:
    for vm, _, domain in evidence.domains():
        if len(domain.commands) > evidence.requests[vm.name].count(
            "exec", "exec-endless", "exec-retry"
        ):
            yield "no command runs more often than requested", str(vm)


def unfinished(evidence: Evidence) -> Findings:
    for vm, host, domain in evidence.domains():
        is_awaited = (_item(vm, "COMMAND"), _item(vm, "STATUS")) == ("date", "EXECUTING")
        if is_awaited and vm.state == "RUNNING" and host.is_running(domain):
            yield "a command's result is collected", str(vm)


def at_rest(evidence: Evidence) -> Findings:
    for vm, _, domain in evidence.domains():
        requests = evidence.requests[vm.name]
        is_undisturbed = not requests.may_abort and requests.calls == ["create", "exec"]
        if is_undisturbed and domain.commands and not _item(vm, "STDOUT"):
            yield "a command's result is kept", f"{vm}: {_item(vm, 'STATUS')}"


def _item(vm: Vm, name: str) -> str:
    return vm.xml.findtext(f"TEMPLATE/QEMU_GA_EXEC/{name}", "")
