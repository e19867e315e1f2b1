"""Imports hooks and their execution log. No hook runs before the zone is activated."""

import json
import re
from dataclasses import replace
from functools import cache

from oned.agent.protocol.hooks import Outcome
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import NO_ACTION, Workspace
from oned.model.calls.registry import Registry
from oned.resources.catalogue import all_methods
from oned.resources.hooks import attributes
from oned.resources.hooks.log import LOG, Record
from oned.resources.hooks.model import Hook
from oned.resources.hooks.queue import Job
from oned.resources.zone.activation import failure_hook

_AUTOSTART = re.compile(r"""(^|[\s"']|/hooks/)autostart/(host|vm)($|[\s"'])""")
"""The commands of OpenNebula's two hooks that start VMs after their host has rebooted."""


def convert(space: Workspace) -> None:
    """Validate and store all hooks, with their execution logs."""

    def hook(hook: Hook, _element: Element) -> None:
        """Check a hook, and store it with its readable log records.

        OpenNebula's hooks for failed hosts and for autostart are made read-only, and so never run.
        """
        if options := failure_hook.recognize(hook):
            for concern in failure_hook.describe(options):
                space.note(hook, concern.problem, concern.action)
            hook.make_read_only("HA_POLICY and fencing replace it.")
            hook.lock = None  # It must remain possible to delete it.
        elif _AUTOSTART.search(hook.template.get("COMMAND")):
            space.note(hook, "It is turned off, because AUTOSTART is built in", NO_ACTION)
            hook.make_read_only("AUTOSTART is built in.")
            hook.lock = None
        else:
            _check(space, hook, methods())
        space.store(hook)
        for _, execution, body in space.staging.rows(LOG.name, hook.oid):
            try:
                space.insert(LOG, [_record(hook.oid, execution, body)])
            except LookupError, ValueError:
                problem = f"Its log record {execution} cannot be read, and is left out"
                space.report(Severity.NOTE, hook, problem, NO_ACTION)

    methods = cache(all_methods)
    space.each(Hook, hook)


def _check(space: Workspace, hook: Hook, methods: Registry) -> None:
    """Normalize a hook's trigger, and report what it needs. Make an invalid hook read-only."""
    normal = replace(hook, template=hook.template.copy())
    with space.checking(hook, "Change or delete the hook in OpenNebula."):
        attributes.normalize(normal, methods, space.config)
        where = "the hosts" if hook.is_remote else "the new servers"
        program = hook.template.get("COMMAND").split()[0]
        space.note(hook, f"It runs {program} after activation", f"Install that on {where}.")
        if normal.trigger != hook.trigger:
            hook.template = normal.template
    if failure_hook.is_for_failed_hosts(hook):
        problem = "It runs for failed hosts, whose VMs move only after fencing"
        action = "If it restarts VMs, replace it with HA_POLICY and each host's FENCE_AGENT."
        space.note(hook, problem, action)


def _record(hook: int, execution: int, body: str) -> Record:
    """Parse a HOOK_EXECUTION_RECORD into a row of the hook log."""
    element = bodies.parse(body, "HOOK_EXECUTION_RECORD")
    fields = bodies.fields(element)
    result = bodies.fields(element.find("EXECUTION_RESULT"))
    job = Job(fields["ARGUMENTS"], host=fields.get("REMOTE_HOST", ""), is_retry="RETRY" in fields)
    outcome = Outcome(result["COMMAND"], result["STDOUT"], result["STDERR"], int(result["CODE"]))
    texts = json.dumps(job._asdict()), json.dumps(outcome._asdict())
    return Record(hook, execution, int(fields["TIMESTAMP"]), outcome.code, *texts)
