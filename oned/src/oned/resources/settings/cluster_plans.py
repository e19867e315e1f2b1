"""A cluster's optimization plan as it is stored and shown, and its ONE_DRS settings."""

from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.model.pools import markup, xml
from oned.model.tables.table import Table
from oned.template import Template, Vector, types
from oned.template.schema import Schema

REQUESTED, READY, APPLYING, DONE, ERROR = range(-1, 4)
"""The states of plans and actions. A requested plan is not computed yet, and is not shown."""

ACTIONS_MAX = 256

_POLICY = types.Choice("balance", "pack")
_AUTOMATION = types.Choice("manual", "partial", "full")
_LIMIT = types.Integer(-1)
_WEIGHT = types.Number()
_LIMITS = ("MIGRATION_THRESHOLD", "HOST_MIGRATION_THRESHOLD")
_WEIGHTS = ("CPU_WEIGHT", "MEMORY_WEIGHT", "CPU_USAGE_WEIGHT")
_UNUSED = ("NET_WEIGHT", "DISK_WEIGHT", "PREDICTIVE")

ONE_DRS = Schema(
    {
        "POLICY": _POLICY,
        "AUTOMATION": _AUTOMATION,
        **dict.fromkeys((*_LIMITS, "DS_MIGRATION_THRESHOLD"), _LIMIT),
        **dict.fromkeys((*_WEIGHTS, *_UNUSED), _WEIGHT),
    },
    guarded=("POLICY", "AUTOMATION", *_LIMITS, *_WEIGHTS),
)


class Settings(NamedTuple):
    """ONE_DRS. The ``weights`` are those of booked CPU, booked memory and used CPU."""

    packs: bool
    automation: str
    most_moves: int
    weights: tuple[float, ...]


def settings(template: Template) -> Settings:
    """Read ONE_DRS from a cluster's template, with defaults for missing or invalid values.

    A stored template may have values that were never validated.
    """
    drs = template.vector("ONE_DRS") or Vector()
    limits = [_LIMIT.read(drs.get(name, ""), -1) for name in _LIMITS]
    weights = tuple(float(_WEIGHT.read(drs.get(name, ""), 0)) for name in _WEIGHTS)
    return Settings(
        _POLICY.read(drs.get("POLICY", ""), "") == "pack",
        _AUTOMATION.read(drs.get("AUTOMATION", ""), "manual"),
        min(it for it in (ACTIONS_MAX, *limits) if it >= 0),
        weights if any(weights) else (1, 1, 0),
    )


def warn_of_unused(template: Template) -> None:
    """Add a warning to the template if ONE_DRS sets weights that have no effect here."""
    drs = template.vector("ONE_DRS") or Vector()
    if names := [name for name in _UNUSED if _WEIGHT.read(drs.get(name, ""), 0)]:
        checks.warn(template, f"ONE_DRS has no effect with {', '.join(names)}.")


class Plan(NamedTuple):
    cluster_id: int
    state: int


class Action(NamedTuple):
    """One live migration of a plan."""

    cluster_id: int
    id: int
    vm: int
    source_id: int
    host_id: int
    ds_id: int
    state: int = READY
    started: int = 0

    def to_xml(self) -> str:
        what = {"id": self.id, "vm_id": self.vm, "state": self.state, "operation": "migrate"}
        where = {"host_id": self.host_id, "ds_id": self.ds_id, "timestamp": self.started}
        return xml.record("ACTION", what | where)


PLANS = Table("cluster_plans", Plan, shared=False)
ACTIONS = Table("plan_actions", Action, key=2, shared=False)


def show(call: Call, oid: int, body: str) -> str:
    """Return a cluster's XML with its PLAN element, or unchanged if no plan has been computed."""
    plan = PLANS.get(call.reader, oid)
    if plan is None or plan.state == REQUESTED:
        return body
    actions = "".join([it.to_xml() for it in ACTIONS.find(call.reader, cluster_id=oid)])
    shown = f"<PLAN><ID>{oid}</ID><STATE>{plan.state}</STATE>{actions}</PLAN>"
    return markup.extended(body, shown)


def delete(draft: Draft, oid: int) -> None:
    """Delete a cluster's plan, if it has one. Migrations that have begun continue."""
    draft.delete(PLANS, oid)
    for action in draft.find(ACTIONS, cluster_id=oid):
        draft.delete(ACTIONS, oid, action.id)
