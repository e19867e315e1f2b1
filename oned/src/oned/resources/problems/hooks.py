"""Finds the hooks that fail."""

from collections.abc import Iterator

from oned.fitness import problems
from oned.model.calls.call import Call
from oned.resources.hooks.log import LOG
from oned.resources.hooks.model import Hook
from oned.resources.problems.affected import Affected

_LAST = LOG.query(
    "SELECT execution, code FROM hook_log WHERE hook = ? ORDER BY execution DESC LIMIT 1", prefix=1
)


def of_hook(call: Call, body: str) -> Iterator[Affected]:
    """Yield a problem if a hook's last execution has failed."""
    oid = Hook.parse(body).oid
    for execution, code in call.reader.rows(*_LAST(oid)):
        if code:
            cause = f"Exit code {code!s}: see `onehook show {oid} -e {execution!s}`."
            yield Affected(problems.HOOK_FAILED, "hook", oid, "failed in its last run", cause)
