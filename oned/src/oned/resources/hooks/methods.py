"""The API of hooks. No ACL rule can name a hook, so only oneadmin's group has access."""

from functools import partial

from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck, create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error, wrong_parameter
from oned.model.calls.registry import Registry, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.model.common.lists import Parts, Stream
from oned.model.common.resource import Resource, at_most
from oned.model.pools import markup
from oned.model.pools.objects import NO_OID
from oned.model.tables import rows
from oned.resources.hooks import attributes, log, queue, scripts, shared_calls
from oned.resources.hooks.log import LOG
from oned.resources.hooks.model import API, Hook
from oned.template import Template

HOOKS_MAX = 256

_KIND = Hook.KIND
_COUNT = rows.search(_KIND.table, "SELECT COUNT(*) FROM hook_pool")


def register(registry: Registry) -> None:
    resource: Resource[Hook] = Resource(
        noun="hook",
        model=Hook,
        verbs=("list", "update", "rename", "delete", "lock"),
        schema=attributes.SCHEMA,
        after_update=lambda call, hook, _old: _complete(registry, call, hook),
        cascade=lambda draft, hook: draft.clear(LOG, hook.oid),
        quota=at_most(16 << 10),
    )
    registry.write(
        "one.hook.allocate",
        partial(_allocate, resource),
        template("template", secret=True),
        rights=verbs.needed(Right.CREATE, _KIND),
        summary="Create a hook",
    )
    registry.read(
        "one.hook.info",
        _info,
        *(integer("id"), verbs.DECRYPT),
        rights=verbs.needed(Right.USE, _KIND),
        summary="One hook and its execution log, as XML",
    )
    registry.write(
        "one.hook.retry",
        _retry,
        *(integer("id"), integer("execution_id")),
        rights=verbs.needed(Right.MANAGE, _KIND),
        summary="Run a hook again with the arguments of an execution",
    )
    registry.read(
        "one.hooklog.info",
        _log,
        *(integer("since"), integer("until"), integer("hook_id"), integer("result")),
        rights=verbs.needed(Right.USE, _KIND),
        summary="Executions of hooks, as XML: failed (-1), all (0) or successful (1)",
    )
    verbs.register(registry, resource)
    scripts.register(registry)


def _complete(registry: Registry, call: Call, hook: Hook) -> None:
    """Validate and normalize a hook's template in place. Raise ``Failure`` if it is invalid.

    For a hook on a method that a federation's master runs, add a warning to ``call`` that says
    which zones' calls trigger it.
    """
    attributes.normalize(hook, registry, call.config)
    if hook.type == API:
        shared_calls.warn(call, registry.get(hook.trigger))


def _allocate(resource: Resource[Hook], call: Call, argument: TemplateArgument) -> int:
    """Handle ``one.hook.allocate``: validate the template, create the hook, and return its ID."""
    call.authorize(create(_KIND))
    content = argument.accept()
    checks.accept(resource.schema, content)
    if not (name := content.get("NAME")):
        raise internal_error("No NAME in template for Hook.")
    verbs.check_free_name(call, resource, name)
    content.remove("NAME")
    if not (kind := attributes.TYPE.read(content.get("TYPE"), "")):
        raise internal_error("No TYPE or invalid one in template for Hook. Use api or state.")
    hook = Hook(name=name, type=kind, template=content)
    resource.after_update(call, hook, Template())
    resource.quota(call, hook.uid, NO_OID)(hook)
    if int(call.reader.rows(*_COUNT())[0][0] or 0) >= HOOKS_MAX:
        raise internal_error(f"A zone has {HOOKS_MAX} hooks at most")
    with Draft(call) as draft:
        return draft.insert(hook).oid


def _info(call: Call, oid: int, _decrypt: bool) -> Stream:
    """Handle ``one.hook.info``: stream a hook's XML with its execution log."""
    body = call.load_authorized(Hook, oid, Right.USE, lock=False).body()

    def parts() -> Parts:
        """Yield the content of the hook's XML, and then its HOOKLOG element in pieces."""
        yield markup.content(body) + "<HOOKLOG>"
        yield from log.search(call, oid)
        yield "</HOOKLOG>"

    return Stream(_KIND.root, parts)


def _retry(call: Call, oid: int, execution: int) -> int:
    """Handle ``one.hook.retry``: queue a logged execution again, and return the hook's ID."""
    call.load_authorized(Hook, oid, Right.MANAGE)
    record = LOG.get(call.reader, oid, execution)
    if record is None:
        raise action_error(f"The log of hook {oid} has no execution {execution}")
    with Draft(call) as draft:
        queue.add(draft, oid, queue.Job.parse(record.job)._replace(is_retry=True))
    return oid


def _log(call: Call, since: int, until: int, hook: int, result: int) -> Stream:
    """Handle ``one.hooklog.info``: stream the execution records that match the filters as XML."""
    call.authorize(AccessCheck(Right.USE, _KIND.type))
    if result not in (log.FAILED, log.ALL, log.SUCCEEDED):
        raise wrong_parameter("The result filter must be -1 (failed), 0 (all) or 1 (successful)")
    return Stream("HOOKLOG", partial(log.search, call, hook, since, until, result))
