"""Hooks and their execution log. None runs before the zone is activated."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import cache

from oned.agent.protocol.hooks import Outcome
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import NO_ACTION, Workspace
from oned.resources.catalogue import all_methods
from oned.resources.hooks import attributes
from oned.resources.hooks.log import LOG, Record
from oned.resources.hooks.model import Hook
from oned.resources.hooks.queue import Job


def convert(space: Workspace) -> None:
    def hook(found: Hook, _element: Element) -> None:
        normal = replace(found, template=found.template.copy())
        with space.checking(found, "Change or delete the hook in OpenNebula."):
            attributes.normalize(normal, methods(), space.config)
            where = "the hosts" if found.is_remote else "the new servers"
            program = found.template.get("COMMAND").split()[0]
            space.note(found, f"It runs {program} after activation", f"Install that on {where}.")
            if normal.trigger != found.trigger:
                found.template = normal.template
        space.store(found)
        for _, execution, body in space.staging.rows(LOG.name, found.oid):
            try:
                space.insert(LOG, [_record(found.oid, execution, body)])
            except (LookupError, ValueError):
                problem = f"Its log record {execution} cannot be read, and is left out"
                space.report(Severity.NOTE, found, problem, NO_ACTION)

    methods = cache(all_methods)
    space.each(Hook, hook)


def _record(hook: int, execution: int, body: str) -> Record:
    element = bodies.parse(body, "HOOK_EXECUTION_RECORD")
    given = bodies.fields(element)
    result = bodies.fields(element.find("EXECUTION_RESULT"))
    job = Job(given["ARGUMENTS"], host=given.get("REMOTE_HOST", ""), is_retry="RETRY" in given)
    outcome = Outcome(result["COMMAND"], result["STDOUT"], result["STDERR"], int(result["CODE"]))
    texts = json.dumps(job._asdict()), json.dumps(outcome._asdict())
    return Record(hook, execution, int(given["TIMESTAMP"]), outcome.code, *texts)
