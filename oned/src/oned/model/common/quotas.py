"""Quotas of users and groups: setting and showing them; ``usage`` enforces them."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from oned.base.errors import TemplateError
from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts import delegation, quotas
from oned.model.accounts.quotas import Holder, Quotas
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, action_error, from_template, unauthorized
from oned.model.calls.registry import Registry, Where, integer, template
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import usage_rows
from oned.model.common.resource import Resource
from oned.model.pools import objects
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.tables import attributes


@dataclass(frozen=True, slots=True)
class Limits:
    """The ``SideTable`` that shows quotas, and the default limits, with users or groups."""

    holder: Holder

    def in_info(self, call: Call, oid: int) -> str:
        """Return the XML that ``info`` adds to a user or group: its quotas, then the defaults."""
        return self.own(call, oid) + self.at_end(call)

    def own(self, call: Call, oid: int) -> str:
        """Return the XML of the quotas of one user or group, without the defaults."""
        return self._sections(call, [oid])[0]

    def in_list(self, call: Call, oids: Sequence[int]) -> list[str]:
        """Return the QUOTAS element that follows each of these users or groups in a list."""
        return list(map(quotas.wrapped, oids, self._sections(call, oids), strict=False))

    def _sections(self, call: Call, oids: Sequence[int]) -> list[str]:
        """Return the XML of the limits and usage of each of these users or groups.

        The work may pause, since each image and network in use adds an element.
        """

        def render(own: Call) -> Steps[list[str]]:
            """Return each account's quota XML, and yield the cost of each step on the way."""
            stored = self.holder.table.read_all(own.reader, oids)
            rendered = []
            for oid in oids:
                limits = usage_rows.joined(own.reader, self.holder, oid, stored.get(oid))
                yield len(stored.get(oid, ""))
                parts = []
                for part in limits.xml_parts():
                    parts.append(part)
                    yield len(part)
                rendered.append("".join(parts))
            return rendered

        return call.sliced((self.holder.table.name, *oids), render)

    def sizes(self, call: Call, oids: Sequence[int]) -> Counter[int]:
        """Estimate the characters of each user's or group's quota XML, by ID."""
        stored = self.holder.table.sizes(call.reader, oids)
        return stored + usage_rows.sizes(call.reader, self.holder, oids)

    def at_end(self, call: Call) -> str:
        """Return the XML of the default limits, which ends a list of users or groups."""
        return self.holder.defaults_xml(self.holder.load_defaults(call.reader))

    def cascade(self, draft: Draft, oid: int) -> None:
        """Delete the limits and usage of a deleted user or group in the draft."""
        usage_rows.remove(draft, self.holder, oid)


def register[T: PoolObject](registry: Registry, resource: Resource[T], holder: Holder) -> None:
    """Register ``one.<noun>.quota``, and the methods that read and update the default limits."""
    noun = resource.noun

    def set_quota(call: Call, oid: int, given: TemplateArgument) -> int:
        """Store the template's limits for a user or group, if the caller may. Return its ID.

        User and group oneadmin cannot be given quotas.
        """
        call.load_authorized(resource.model, oid, Right.ADMIN)
        if oid == ONEADMIN:
            raise action_error(f"Cannot set quotas for oneadmin {noun}")
        if resource.kind is User.KIND and not delegation.may_limit(call.caller, oid, call.rules):
            raise unauthorized(
                call.caller.uid,
                "Quotas of users who set quotas are a matter of group oneadmin",
            )
        limits = holder.load(call.reader, oid) or Quotas()
        _apply_limits(call, limits, given, default=False)
        with Draft(call) as draft:
            draft.put(holder.table, holder.row(oid, limits))
        return oid

    def defaults_info(call: Call) -> str:
        """Return the default limits of users or groups as XML."""
        return holder.defaults_xml(holder.load_defaults(call.reader))

    def update_defaults(call: Call, given: TemplateArgument) -> str:
        """Apply the template ``given`` to the default limits, store them, and return their XML.

        The caller's primary group must be oneadmin.
        """
        if call.caller.gid != ONEADMIN:
            raise Failure(
                Code.AUTHORIZATION,
                f"User [{call.caller.uid}] : The default quotas can only be updated by users in"
                " the oneadmin group.",
            )
        limits = holder.load_defaults(call.reader) or Quotas()
        _apply_limits(call, limits, given, default=True)
        body = holder.defaults_xml(limits)
        with Draft(call) as draft:
            draft.put(attributes.ROWS, attributes.Attribute(holder.defaults, body))
        return body

    registry.write(
        f"one.{noun}.quota",
        set_quota,
        integer("id"),
        template("quota_template"),
        rights=(f"ADMIN {resource.kind.type.name}",),
        summary=f"Set limits of a {noun}; those that are not named are the default's again",
    )
    registry.read(
        f"one.{noun}quota.info",
        defaults_info,
        where=Where.LEADER,
        summary=f"Limits of every {noun} that has none of its own, as XML",
    )
    registry.write(
        f"one.{noun}quota.update",
        update_defaults,
        template("quota_template"),
        rights=("the oneadmin group",),
        summary=f"Set limits of every {noun} that has none of its own",
    )


def _apply_limits(call: Call, limits: Quotas, given: TemplateArgument, *, default: bool) -> None:
    """Set a quota template's limits in ``limits``, and add its warnings to the call's reply.

    ``default`` says that these are the zone's defaults. An invalid template raises ``Failure``,
    with OpenNebula's text.
    """

    def is_cluster(oid: int) -> bool:
        return objects.exists(call.reader, MODELS[ObjectType.CLUSTER].KIND, oid)

    try:
        template = given.read()
        if default:
            vectors = template.vectors("VM")
            if len(vectors) > 1:
                raise action_error("Only one default VM quota can be defined")
            if vectors and vectors[0].get("CLUSTER_IDS"):
                raise action_error("CLUSTER_IDS attribute is not allowed for default VM quota")
        call.warn(*limits.set(template, default=default, is_cluster=is_cluster))
    except TemplateError as error:
        raise from_template(error, Code.ACTION) from None
