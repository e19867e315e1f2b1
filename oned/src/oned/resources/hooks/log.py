"""The execution log: the latest results of each hook."""

import json
from contextlib import closing
from typing import NamedTuple

from oned.agent.protocol.hooks import Outcome
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common.lists import Parts
from oned.model.pools import xml
from oned.model.tables.table import Table
from oned.resources.hooks.model import Hook
from oned.resources.hooks.queue import QUEUE, Job, Queued

ANY = -1
FAILED = -1
ALL = 0
SUCCEEDED = 1


class Record(NamedTuple):
    """One run. ``job`` is a ``Job`` and ``body`` an ``Outcome``, both as JSON."""

    hook: int
    execution: int
    time: int
    code: int
    job: str
    body: str

    def to_xml(self) -> str:
        job = Job.parse(self.job)
        outcome = Outcome(**json.loads(self.body))
        return (
            f"<HOOK_EXECUTION_RECORD><HOOK_ID>{self.hook}</HOOK_ID>"
            f"<EXECUTION_ID>{self.execution}</EXECUTION_ID><TIMESTAMP>{self.time}</TIMESTAMP>"
            f"<ARGUMENTS>{xml.escape(job.arguments)}</ARGUMENTS>"
            + xml.record("EXECUTION_RESULT", outcome._asdict())
            + (f"<REMOTE_HOST>{xml.escape(job.host)}</REMOTE_HOST>" if job.host else "")
            + ("<RETRY>yes</RETRY>" if job.is_retry else "")
            + "</HOOK_EXECUTION_RECORD>"
        )


LOG = Table("hook_log", Record, key=2, shared=False)

_EXECUTIONS = LOG.query("SELECT execution FROM hook_log WHERE hook = ? ORDER BY 1", prefix=1)


def record(call: Call, queued: Queued, outcome: Outcome) -> None:
    """Delete a queued job, log its outcome, and delete the hook's records beyond the retention.

    Nothing happens if the job or its hook no longer exists.
    """
    hook = Hook.load(call.reader, queued.hook)
    if hook is None or QUEUE.get(call.reader, queued.oid) is None:
        return
    kept = [int(number or 0) for (number,) in call.reader.rows(*_EXECUTIONS(hook.oid))]
    kept.append(kept[-1] + 1 if kept else 0)
    body = json.dumps(outcome._replace(command=xml.printable(outcome.command))._asdict())
    with Draft(call) as draft:
        draft.delete(QUEUE, queued.oid)
        draft.put(LOG, Record(hook.oid, kept[-1], call.now, outcome.code, queued.body, body))
        for execution in kept[: -call.config.hook_log.retention]:
            draft.clear(LOG, hook.oid, execution)


def search(call: Call, hook: int, since: int = ANY, until: int = ANY, result: int = ALL) -> Parts:
    """Yield the XML of each logged run of ``hook`` between ``since`` and ``until``, inclusive.

    ``ANY`` switches each of these filters off. ``result`` is ``FAILED``, ``SUCCEEDED`` or ``ALL``.
    """
    limits = {"hook = ?": hook, "time >= ?": since, "time <= ?": until}
    filters = {condition: value for condition, value in limits.items() if value != ANY}
    by_result = {FAILED: "code != 0", ALL: "1", SUCCEEDED: "code = 0"}[result]
    sql = (
        f"SELECT {', '.join(LOG.columns)} FROM {LOG.name}"  # noqa: S608  # constants
        f" WHERE {' AND '.join([by_result, *filters])} ORDER BY hook DESC, execution"
    )
    with closing(call.reader.scan(sql, tuple(filters.values()))) as rows:
        for row in rows:
            yield Record._make(row).to_xml()
