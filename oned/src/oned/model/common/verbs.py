"""The methods (verbs) that resources have in common, built from a ``Resource``.

Parameter order, codes and texts are OpenNebula's (``SharedAPI.cc``). Handlers refuse a call by
raising ``Failure``. Those that return ``Steps`` are generators, so that the server can pause long
work.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain

from oned.model.access import rules as access_rules
from oned.model.access.acl import IN_CLUSTERS
from oned.model.access.permissions import Right
from oned.model.calls import long_changes, wording
from oned.model.calls.access import AccessCheck, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, RENAMED, UPDATED, Draft
from oned.model.calls.failures import (
    Code,
    Failure,
    action_error,
    internal_error,
    not_found,
    unauthorized,
    wrong_parameter,
)
from oned.model.calls.registry import Parameter, Registry, Type, Where, integer, string, template
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import (
    authorship,
    checks,
    dangling,
    dependents,
    guards,
    joins,
    lists,
    ownership,
    restrictions,
    sealing,
    secrecy,
)
from oned.model.common.lists import Chosen, Listing
from oned.model.common.resource import Resource, Verb
from oned.model.federation import scopes
from oned.model.pools import markup, names, objects, reference_sets
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.model.tables.entry import Row
from oned.template import Template

REPLACE = 0
APPEND = 1
DECRYPT = Parameter("decrypt", Type.BOOLEAN, default=False)


def register[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register each common method that ``resource.verbs`` lists, with its default options.

    A method that needs other options is registered with its own ``register_…`` function instead.
    """
    declare: dict[Verb, Callable[[Registry, Resource[T]], None]] = {
        "info": register_info,
        "list": register_pool_info,
        "filtered_list": register_filtered_pool_info,
        "update": register_update,
        "rename": register_rename,
        "delete": register_delete,
        "chmod": ownership.register_chmod,
        "chown": ownership.register_chown,
        "lock": ownership.register_lock,
    }
    for verb in resource.verbs:
        declare[verb](registry, resource)


def needed(right: Right, kind: Kind) -> tuple[str]:
    """Return the ``rights`` argument for registering a method, such as ``("USE IMAGE",)``."""
    return (f"{right.name} {kind.type.name}",)


def check_free_name[T: PoolObject](
    call: Call, resource: Resource[T], name: str, *, also_forbidden: str = ""
) -> None:
    """Raise ``Failure`` if a new object's name is invalid, or is taken where names must be unique.

    ``also_forbidden`` lists further characters that the name must not contain.
    """
    fault = names.check_name(name, also_forbidden=also_forbidden)
    if fault:
        raise internal_error(fault, attribute="NAME", reason=fault.reason)
    if resource.kind.taken_by:
        taken = objects.named(call.reader, resource.kind, name, call.caller.uid)
        if taken is not None:
            raise internal_error(
                f"NAME is already taken by {resource.kind.taken_by} {taken}.",
                attribute="NAME",
                reason=_taken(resource.kind),
            )


def _taken(kind: Kind) -> str:
    """Return the message that a name is taken by another object of this kind."""
    return f"This name is taken by another {wording.noun(kind.word)}"


@contextmanager
def creating(kind: Kind) -> Iterator[None]:
    """Report failures inside the block as ALLOCATE failures, with OpenNebula's prefix."""
    try:
        yield
    except Failure as failure:
        text = f"Error allocating a new {kind.word}. {failure.text}"
        raise failure.restated(Code.ALLOCATE, text) from None


def register_info[T: PoolObject](
    registry: Registry, resource: Resource[T], *, where: Where = Where.ANYWHERE
) -> None:
    """Register the method ``one.<noun>.info(id, decrypt=false)``."""

    def info(call: Call, oid: int, decrypt: bool) -> str:
        """Return an object's XML with its data from other tables, if the caller may use it.

        With ``decrypt``, an administrator gets secret attributes in clear text.
        """
        if oid == NO_OID and resource.self_id:
            oid = resource.self_id(call)
        stored = objects.read_body(call.reader, resource.kind, oid) if oid >= 0 else None
        if stored is None:
            if oid < 0:
                call.authorize(AccessCheck(Right.USE, resource.kind.type))
            raise not_found(resource.kind.word, oid)
        header, body = stored
        if resource.kind.type in IN_CLUSTERS and not call.caller.is_admin:
            parsed = resource.model.parse(body)
            header.cluster_ids = parsed.cluster_ids
            header.is_private = parsed.is_private
        call.authorize(needs(Right.USE, header, resource.kind, lock=False))
        body = dangling.shown(call, resource.model, body)
        body = resource.show(call, oid, sealing.shown(call, resource.model, body, clear=decrypt))
        body = _joined(call, resource, oid, body)
        body = resource.decrypted(body) if decrypt else body
        body = secrecy.shown(call, resource.kind.type, resource.conceal, body)
        if resource.side_table is None:
            return body
        return markup.extended(body, resource.side_table.in_info(call, oid))

    registry.read(
        f"one.{resource.noun}.info",
        info,
        integer("id"),
        DECRYPT,
        where=where,
        rights=needed(Right.USE, resource.kind),
        summary=f"One {resource.kind.word} as XML",
    )


def _joined[T: PoolObject](call: Call, resource: Resource[T], oid: int, body: str) -> str:
    """Return an object's XML with its ID sets, as far as the caller will be shown them."""
    kind = resource.kind
    may_conceal = resource.conceal and kind.relations and not call.caller.is_admin
    is_onlooker = may_conceal and secrecy.is_onlooker_of(call, kind.type, body)
    return joins.joined(call.reader, kind, oid, body, call if is_onlooker else None)


def show_pool[T: PoolObject](call: Call, resource: Resource[T], found: list[Row]) -> str:
    """Return the XML of the (ID, body) rows in ``found``, as the content of a list.

    Secrets are encrypted or hidden for the caller, and data from other tables is added. The list's
    root element is not included.
    """
    oids = [int(oid or 0) for oid, _ in found]
    kind = resource.kind
    shown = [str(body) for _, body in found]
    if sealing.may_have_secrets(call, kind, shown):
        shown = [sealing.shown(call, resource.model, body) for body in shown]
    if resource.show_all and oids:
        shown = resource.show_all(call, oids, shown)
    else:
        shown = list(map(partial(resource.show, call), oids, shown, strict=False))
    if kind.relations:
        shown = list(map(partial(_joined, call, resource), oids, shown, strict=False))
    if resource.conceal and not call.caller.is_admin:
        shown = [secrecy.shown(call, kind.type, resource.conceal, body) for body in shown]
    if resource.side_table is not None:
        behind = resource.side_table.in_list(call, oids)
        shown = [part for pair in zip(shown, behind, strict=True) for part in pair]
    return "".join(shown)


def listing[T: PoolObject](
    call: Call, resource: Resource[T], chosen: Chosen, *, has_parts: bool
) -> Listing:
    """Build the streamed answer that lists the ``chosen`` objects, with data from other tables.

    ``has_parts`` says that the client could ask for ranges or pages, so an overlong list may be
    refused.
    """
    side_table = resource.side_table
    relations = resource.kind.relations

    def joined(oids: list[int]) -> Counter[int]:
        """Estimate the characters that other tables add to each object's XML, by ID."""
        sizes = side_table.sizes(call, oids) if side_table else Counter()
        for relation in relations:
            sizes += reference_sets.sizes(call.reader, relation, oids)
        return sizes

    ending = side_table.at_end(call) if side_table else ""
    show = partial(show_pool, call, resource)
    return Listing(chosen, show, ending, has_parts, joined if side_table or relations else None)


def register_pool_info[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register ``one.<noun>pool.info()``, which lists all objects that the caller may see."""

    def pool_info(call: Call) -> Listing:
        """List all objects that the caller may see."""
        return listing(call, resource, lists.choose(call, resource.kind), has_parts=False)

    registry.read(
        f"one.{resource.noun}pool.info",
        pool_info,
        summary=f"Every {resource.kind.word} that the caller may see, as XML",
    )


def register_filtered_pool_info[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register the method ``one.<noun>pool.info(filter, start, end)``: see ``lists.choose``."""

    def pool_info(call: Call, flag: int, start: int, end: int) -> Listing:
        """List a range or page of the visible objects that match the owner filter ``flag``."""
        chosen = lists.choose(call, resource.kind, filter_flag=flag, start=start, end=end)
        return listing(call, resource, chosen, has_parts=True)

    registry.read(
        f"one.{resource.noun}pool.info",
        pool_info,
        *(integer("filter"), integer("start"), integer("end")),
        summary=f"Every {resource.kind.word} in a range that the caller may see, as XML",
    )


def register_update[T: PoolObject](
    registry: Registry, resource: Resource[T], *, right: Callable[[Call, str], Right] | None = None
) -> None:
    """Register the method ``one.<noun>.update(id, template, append=0)``.

    ``right`` computes the required right, instead of ``resource.update_right``.
    """
    kept = guards.BY_TYPE.get(resource.kind.type, ())

    def update(call: Call, oid: int, given: TemplateArgument, how: int) -> Steps[None]:
        """Replace an object's template or, if ``how`` is APPEND, merge into it, and store it.

        This checks rights, restricted attributes, the schema and the quota, encrypts secrets, and
        runs the ``UPDATED`` callbacks.

        Restricted attributes that an ordinary user omits are kept, even in a replacement. That does
        not apply to restricted items inside vectors. Omitted ``guards`` are kept for every caller.
        """
        required = right(call, "update") if right else resource.update_right
        target = call.load_authorized(resource.model, oid, required)
        check_quota = resource.quota(call, target.uid, oid)
        if how not in (REPLACE, APPEND):
            raise wrong_parameter("Wrong update type", attribute="APPEND")
        new = given.accept(prefix="Cannot update template. ")
        if resource.kind.last_counts:
            new = _last_ones(new)
        if how == APPEND:
            added = new
            new = Template.stored(target.template)
            new.merge(added)
        resource.schema.tidy(new, target.template)
        if guarded := restricted(call, resource.kind):
            _keep_restricted(guarded, new, target.template)
        if kept:
            guards.keep(
                call,
                kept,
                target.oid,
                target.template,
                new,
                was_xml=given.was_xml,
                is_append=how == APPEND,
            )
        resource.before_update(call, target, new)
        if guarded and (path := _changed_restricted(call, resource, target.template, new)):
            wrong = "User Template includes a" if how == APPEND else "Tried to change"
            colon = "" if how == APPEND else ":"
            raise internal_error(
                f"Cannot update template. {wrong} restricted attribute{colon} {path}",
                attribute=path,
            )
        checks.validate(resource.schema, new, target.template)
        checks.refresh_warnings(resource.schema, new)
        old = target.template
        target.template = new
        resource.normalize_template(target)
        resource.after_update(call, target, old)
        sealing.seal(draft := Draft(call), resource.kind, new, old=old)
        check_quota(target)
        if authors := resource.authorship:
            former = call.load(resource.model, oid)
            authors.record(draft, target, is_trusted=authors.after_edit(call, former, target))
        yield from UPDATED.steps(draft, draft.update(target))
        yield from draft.commit_in_steps()
        call.warn_of(target.template)

    registry.write(
        f"one.{resource.noun}.update",
        long_changes.method(update, is_long="update" in resource.long_verbs),
        integer("id"),
        template("template", secret=True),  # or it would be in the log in clear text
        Parameter("append", Type.INT, default=REPLACE),
        at_master=resource.is_shared,
        rights=needed(resource.update_right, resource.kind),
        summary=f"Replace (0) or extend (1) the template of a {resource.kind.word}",
    )


def _last_ones(template: Template) -> Template:
    """Return a template with only the last attribute of each name."""
    return Template.stored(template.attributes(name)[-1] for name in template.names())


def check_restricted[T: PoolObject](
    call: Call, resource: Resource[T], new: Template, *, called: str = "Template"
) -> None:
    """Raise ``Failure`` if a non-administrator's template ``new`` has a restricted attribute.

    ``called`` is the template's name in the error message.
    """
    path = _changed_restricted(call, resource, Template(), new)
    if path:
        raise unauthorized(
            call.caller.uid, f"{called} includes a restricted attribute {path}", attribute=path
        )


def _changed_restricted[T: PoolObject](
    call: Call, resource: Resource[T], old: Template, new: Template
) -> str | None:
    """Return the path of the first restricted attribute that differs between ``old`` and ``new``.

    Return None if there is none, or if the caller is an administrator.
    """
    if not (guarded := restricted(call, resource.kind)):
        return None
    paths = restrictions.present(guarded, new, old)
    changed = (
        path for path in paths if restrictions.values(new, path) != restrictions.values(old, path)
    )
    return next(chain(changed, restrictions.added(call, paths, new, old)), None)


def restricted(call: Call, kind: Kind) -> tuple[str, ...]:
    """Return the paths of the attributes that the caller may not set; none for an administrator."""
    return () if call.caller.is_admin else restrictions.paths(call, kind.setting_prefix)


def check_restricted_over(call: Call, kind: Kind, extra: Template, base: Template) -> None:
    """Raise ``Failure`` if ``extra`` sets a restricted attribute to other values than ``base`` has.

    Administrators are exempt.
    """
    paths = restrictions.present(restricted(call, kind), extra)
    changed = (
        guarded
        for guarded in paths
        if restrictions.values(extra, guarded) not in ([], restrictions.values(base, guarded))
    )
    for path in chain(changed, restrictions.added(call, paths, extra, base)):
        raise unauthorized(
            call.caller.uid, f"User Template includes a restricted attribute {path}", attribute=path
        )


def _keep_restricted(paths: tuple[str, ...], new: Template, old: Template) -> None:
    """Copy the restricted attributes at ``paths`` from ``old`` to ``new``, if it omits them.

    Restricted items inside vectors are not copied.
    """
    for name in paths:
        if name not in new:
            for value in old.values(name):
                new.add(name, value)


def register_rename[T: PoolObject](
    registry: Registry, resource: Resource[T], *, right: Callable[[Call, str], Right] | None = None
) -> None:
    """Register the method ``one.<noun>.rename(id, name)``.

    ``right`` computes the required right, instead of ``resource.rename_right``.
    """

    def rename(call: Call, oid: int, name: str) -> Steps[None]:
        """Validate and store an object's new name, and run the callbacks for a rename.

        Giving the current name changes nothing, and needs no right.
        """
        target = call.load(resource.model, oid)
        if target.name == name:
            return
        required = right(call, "rename") if right else resource.rename_right
        call.authorize(needs(required, target, resource.kind))
        kind = resource.kind
        word = resource.kind.word
        taken = objects.named(call.reader, kind, name, target.uid) if kind.taken_by else None
        if taken is not None:
            raise action_error(
                f"{word} cannot be renamed to {name} because it collides with {word} {taken}",
                attribute="NAME",
                reason=_taken(kind),
            )
        fault = resource.name_fault(name)
        if fault:
            raise action_error(fault, attribute="NAME", reason=fault.reason)
        target.name = name
        draft = Draft(call)
        yield from UPDATED.steps(draft, draft.update(target))
        yield from RENAMED.steps(draft, target)
        yield from draft.commit_in_steps()

    registry.write(
        f"one.{resource.noun}.rename",
        long_changes.method(rename, is_long="rename" in resource.long_verbs),
        integer("id"),
        string("name"),
        at_master=resource.is_shared,
        rights=needed(resource.rename_right, resource.kind),
        summary=f"Rename a {resource.kind.word}",
    )


def register_delete[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register the method ``one.<noun>.delete(id)``."""

    def steps(call: Call, oid: int) -> Steps[None]:
        """Delete an object with its ACL rules and side data, and run the ``DELETED`` callbacks."""
        yield from _remove(draft := Draft(call), resource, call.load(resource.model, oid))
        yield from draft.commit_in_steps()

    remove_in_steps = long_changes.method(steps, is_long="delete" in resource.long_verbs)

    def delete(call: Call, oid: int, *, prepared: str = "") -> int:
        """Delete an object, warn of what still uses it, and return ``oid``.

        Raise ``Failure`` if the caller lacks the right, or if a dependent or
        ``resource.delete_blocker`` gives a reason. ``prepared`` is unused.
        """
        del prepared
        target = call.load_authorized(resource.model, oid, resource.delete_right)
        reason = resource.delete_blocker(call, target) or dependents.obstacle(call, target)
        dependents.refuse(target, reason)
        dependents.warn(call, target)
        return remove_in_steps(call, oid)

    def check_in_slave(call: Call, oid: int) -> str:
        """Refuse if this zone's own objects prevent the deletion, and otherwise return ""."""
        target = call.peek(resource.model, oid)
        if target and call.may(needs(resource.delete_right, target, resource.kind)):
            if reason := dependents.obstacle(call, target, lambda it: not it.model.KIND.shared):
                dependents.refuse(target, resource.delete_blocker(call, target) or reason)
        return ""

    registry.write(
        f"one.{resource.noun}.delete",
        delete,
        integer("id"),
        at_master=resource.is_shared,
        prepare=check_in_slave if resource.is_shared else None,
        rights=needed(resource.delete_right, resource.kind),
        summary=f"Delete a {resource.kind.word}",
    )


def remove[T: PoolObject](draft: Draft, resource: Resource[T], found: T) -> None:
    """Delete an object, its ACL rules and its dependent data in the draft. No right is checked.

    The ``DELETED`` callbacks run too. A zone that may not change the federation's ACL rules records
    their deletion for later.
    """
    for _ in _remove(draft, resource, found):
        pass


def _remove[T: PoolObject](draft: Draft, resource: Resource[T], found: T) -> Steps[None]:
    """Delete an object, its ACL rules and its dependent data in the draft, in steps.

    The ``DELETED`` callbacks run too. A zone that may not change the federation's ACL rules records
    their deletion for later.
    """
    call = draft.call
    kind = resource.kind.type
    for rule in scopes.rules_naming(call.rules.rules, call.membership, kind, found.oid):
        if not call.membership.writes_shared and not resource.is_shared:
            draft.put(scopes.CLEANUPS, scopes.Deleted(int(kind), found.oid))
        else:
            draft.delete(access_rules.ROWS, rule.oid)
    if resource.side_table:
        resource.side_table.cascade(draft, found.oid)
    if resource.authorship:
        authorship.forget(draft, found)
    yield from resource.cascade(draft, found) or ()
    DELETED.run(draft, found)
    draft.remove(found)
