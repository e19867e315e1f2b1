"""Decides what a tenant, a user outside the group oneadmin, sees of an audit record.

Tenants see their own calls, and the calls about their objects. A group's administrators also see
the calls about the group and its objects, and the changes of its users' accounts. An object counts
by the owner and group that it had at the time.
"""

import json
from functools import cache
from typing import Any

from msgspec.structs import replace

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.audit import describing, records
from oned.model.audit.records import CREATED, NOBODY, Change, Details, Record
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools import objects
from oned.model.pools.objects import MODELS
from oned.model.tables.entry import Value

_PRIVATE = ("second_factor", "second_factor_secret", "recovery_codes", "login_tokens")
"""The facts of an account that its group's administrators do not see."""


class Tenant:
    """The view that a call's caller has of the trail."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._uid = call.caller.uid
        groups = Group.load_all(call.reader, call.caller.groups)
        self._administered = {group.oid for group in groups if self._uid in group.admins}
        self._may_read = cache(self._may_read_account)

    def candidates(self) -> dict[str, tuple[Value, ...]]:
        """Return an SQL condition with its parameters, which every visible record meets."""
        own = "caller_id = ? OR instr(objects, ?)"
        values = self._uid, f" {self._uid},"
        if not self._administered:
            return {own: values}
        marks = [mark for gid in self._administered for mark in records.marks_of_group(gid)]
        in_group = "EXISTS (SELECT 1 FROM json_each(?) WHERE instr(details, value))"
        return {f"{own} OR {in_group}": (*values, json.dumps(marks))}

    def shown(self, record: Record) -> dict[str, Any] | None:
        """Return a record's fields as far as the tenant may see them, or None if not at all.

        In the tenant's own calls, other objects show only their type and ID. Other calls lose these
        objects, the client's address, and all parameters except the action.
        """
        details = records.DECODER.decode(record.details)
        subjects = records.unpack(record.objects)
        owned = {(kind, oid) for kind, oid, owner in subjects if owner == self._uid}
        details.changes = self._visible_changes(details, owned)
        names = {(change.type, change.id): change.name for change in details.changes}
        is_own_call = record.caller_id == self._uid and record.group_id != NOBODY
        if not (is_own_call or owned or names):
            return None
        fields = records.shown(record, details)
        listed = [subject for subject in fields["objects"] if subject["owner"] == self._uid]
        for kind, oid in dict.fromkeys(subject[:2] for subject in subjects):
            if (kind, oid) in owned:
                continue
            if (kind, oid) in names:
                listed.append({"type": kind, "id": oid, "name": names[kind, oid]})
            elif is_own_call:
                listed.append({"type": kind, "id": oid})
        fields["objects"] = listed
        if is_own_call:
            return fields
        fields.pop("more_objects", None)
        if not owned and record.group_id not in self._call.caller.groups:
            fields["gid"] = NOBODY
        action = {key: value for key, value in details.parameters.items() if key == "action"}
        return fields | {"address": "", "parameters": action}

    def _visible_changes(self, details: Details, owned: set[tuple[str, int]]) -> list[Change]:
        """Return the redacted changes of the ``owned`` objects and the administered groups' ones.

        A group's object without a visible difference counts only as the call's target, and only if
        the call creates nothing. So a member's use of it in another group stays hidden.
        """
        creates = any(change.event == CREATED for change in details.changes)
        target_type = "" if creates else describing.type_in(details.call)
        visible = []
        for change in details.changes:
            if (change.type, change.id) in owned:
                visible.append(change if change.type == "user" else self._redacted(change))
            elif self._administers(change):
                redacted = self._redacted(change)
                if redacted.differs or change.type == target_type != "user":
                    visible.append(redacted)
        return visible

    def _administers(self, change: Change) -> bool:
        """Return True if the object was in an administered group, and rules allow reading it."""
        if change.type == "group":
            return change.id in self._administered
        kind = (
            MODELS[ObjectType.USER].KIND
            if change.type == "user"
            else describing.types().get(change.type)
        )
        former = change.values.get("group", {}).get("old", {}).get("id")
        call = self._call
        return kind is not None and any(
            call.rules.allow(call.caller, Right.USE, kind.type, change.id, gid, clusters=None)
            for gid in self._administered & {change.gid, former}
        )

    def _redacted(self, change: Change) -> Change:
        """Return a copy without private facts, and without accounts that the tenant may not read.

        Such an account is dropped from a set, and becomes None elsewhere. A group's members keep
        their IDs, which the group itself shows.
        """
        values = {}
        for name, sides in change.values.items():
            kept: dict[str, Any] = {}
            for side, value in sides.items():
                if not isinstance(value, list):
                    kept[side] = None if self._is_hidden(value) else value
                elif change.type == "group":
                    kept[side] = [
                        member | {"name": ""} if self._is_hidden(member) else member
                        for member in value
                    ]
                elif members := [member for member in value if not self._is_hidden(member)]:
                    kept[side] = members
            if kept and name not in _PRIVATE:
                values[name] = kept
        changed = [name for name in change.changed if name not in _PRIVATE]
        return replace(change, values=values, changed=changed)

    def _is_hidden(self, value: object) -> bool:
        """Return True if a recorded value is a user or group that the tenant may not read."""
        return isinstance(value, dict) and not self._may_read(value["type"], value["id"])

    def _may_read_account(self, type_name: str, oid: int) -> bool:
        kind = MODELS[ObjectType[type_name.upper()]].KIND
        stored = objects.read_body(self._call.reader, kind, oid)
        return stored is not None and self._call.may(access.needs(Right.USE, stored[0], kind))
