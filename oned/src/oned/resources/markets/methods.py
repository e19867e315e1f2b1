"""The API methods of marketplaces, ``one.market.*``.

Users publish apps to a *writable* marketplace (``http`` or ``s3``). Any other mirrors the list of a
site.
"""

from functools import partial
from itertools import islice

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import long_changes
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import RENAMED, Draft
from oned.model.calls.failures import action_error, internal_error, not_supported, unauthorized
from oned.model.calls.registry import Registry, boolean, integer, template
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, dependents, footprint, sealing, verbs
from oned.model.common.dependents import Dependency
from oned.model.common.resource import Resource, at_most
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import orders
from oned.resources.markets import attributes, federation, keys, records
from oned.resources.markets.model import DISABLED, ENABLED, App, Marketplace
from oned.template import Template


def _check_places(call: Call, new: Template, old: Template, *also: str) -> None:
    """Refuse a non-administrator's change to connection settings, or to the attributes ``also``.

    This applies whatever oned.conf restricts, since they make servers and hosts connect somewhere.
    """
    for name in () if call.caller.is_admin else (*attributes.PLACES, *also):
        if new.values(name) != old.values(name):
            raise unauthorized(call.caller.uid, f"Template includes a restricted attribute {name}")


def _before_update(call: Call, market: Marketplace, new: Template) -> None:
    """Complete a marketplace's ``new`` template, and refuse changes that need an administrator.

    If ``new`` lacks MARKET_MAD, the current value is copied in.
    """
    driver = new.get("MARKET_MAD") or market.market_mad
    new.set("MARKET_MAD", driver)
    _check_places(call, new, market.template, "MARKET_MAD")


def _updated(_call: Call, market: Marketplace, _former: Template) -> None:
    """Validate a marketplace's updated template, and apply a changed MARKET_MAD.

    A new driver resets the measured space, and is refused while there are apps. A STATE other than
    the current one is refused too; otherwise STATE is removed from the template.
    """
    driver = market.template.get("MARKET_MAD")
    if driver != market.market_mad:
        if market.marketplaceapps:
            raise internal_error(
                f"Cannot update template. MARKET_MAD must stay while marketplace {market.oid} has"
                " apps."
            )
        market.market_mad = driver
        market.total_mb = market.free_mb = market.used_mb = 0
    if market.is_supported:
        attributes.check_required(driver, market.template)
    state = attributes.STATE.read(market.template.get("STATE"), "")
    if state and (state == "ENABLED") != (market.state == ENABLED):
        raise internal_error(
            f"An update cannot change STATE. Run: onemarket {state[:-1].lower()} {market.oid}"
        )
    market.template.remove("STATE")


def _stored_apps(call: Call, market: Marketplace) -> list[int]:
    """Return the IDs of the apps whose files a marketplace stores; none if it mirrors a site.

    As in OpenNebula, apps whose files are being deleted do not count: that needs no marketplace.
    """
    stored = (
        oid
        for oid in (market.marketplaceapps if market.is_writable else ())
        if not (row := orders.load(call.reader, App.KIND.root, oid))
        or row.purpose == records.PUBLISH
    )
    return list(islice(stored, dependents.LIMIT))


def _cascade(draft: Draft, market: Marketplace) -> Steps[None]:
    """Delete a deleted marketplace's list of apps, and the apps too if they mirror a site."""
    if not market.is_writable:
        remove = partial(verbs.remove, draft, records.APPS)
        yield from long_changes.for_each(draft.call, App, market.marketplaceapps, remove)
    for relation in Marketplace.KIND.relations:
        draft.clear(REFERENCES, relation, market.oid)


RESOURCE: Resource[Marketplace] = Resource(
    noun="market",
    model=Marketplace,
    verbs=("info", "list", "update", "rename", "delete", "chmod", "chown"),
    long_verbs=("rename", "delete"),
    schema=attributes.MARKETPLACE,
    before_update=_before_update,
    after_update=_updated,
    cascade=_cascade,
    quota=at_most(64 << 10),
    show=keys.shown,
)
dependents.declare(
    Dependency(
        App,
        ObjectType.MARKETPLACE,
        _stored_apps,
        "marketplace  {oid} is not empty. It has {used}.",  # OpenNebula's two blanks
    )
)


def register(registry: Registry) -> None:
    registry.write(
        "one.market.allocate",
        _allocate,
        template("template", secret=True),
        at_master=True,
        rights=("CREATE MARKETPLACE",),
        summary="Create a marketplace with the driver one, http or s3",
    )
    registry.write(
        "one.market.enable",
        long_changes.method(_enable),
        *(integer("id"), boolean("enable")),
        at_master=True,
        rights=verbs.needed(Right.MANAGE, Marketplace.KIND),
        summary="Enable or disable a marketplace; a disabled one is never contacted",
    )
    federation.register(registry)
    verbs.register(registry, RESOURCE)


@RENAMED.of(Marketplace)
def _rename_in_apps(draft: Draft, market: Marketplace) -> Steps[None]:
    """Return a generator that copies a renamed marketplace's name into all its apps."""

    def rename(app: App) -> None:
        """Store the marketplace's new name in one app."""
        draft.update(app).market = market.name

    return footprint.change_all(draft.call, App, market.marketplaceapps, rename)


def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a marketplace from a template, and return its ID."""
    call.authorize(create(Marketplace.KIND))
    new = given.accept()
    verbs.check_restricted(call, RESOURCE, new)
    _check_places(call, new, Template())
    with verbs.creating(Marketplace.KIND):
        checks.accept(attributes.MARKETPLACE, new)
        verbs.check_free_name(call, RESOURCE, new.get("NAME"))
        if not (driver := new.get("MARKET_MAD")):
            raise internal_error("No marketplace driver (MARKET_MAD) in template.")
        attributes.check_required(driver, new)
        market = Marketplace(
            name=new.get("NAME"),
            state=DISABLED
            if attributes.STATE.read(new.get("STATE"), "") == "DISABLED"
            else ENABLED,
            market_mad=driver,
            zone_id=federation.callers_zone(call),
            template=new,
        )
        for name in ("NAME", "STATE", "ZONE_ID"):
            new.remove(name)
        RESOURCE.quota(call, call.caller.uid, market.oid)(market)
    with Draft(call) as draft:
        sealing.seal(draft, Marketplace.KIND, new, old=Template())
        return draft.insert(call.own(market)).oid


def _enable(call: Call, oid: int, enable: bool) -> Steps[None]:
    """Enable or disable a marketplace. Disabling deletes the apps that mirror a site's list.

    The apps of an http or s3 marketplace stay, whereas OpenNebula deletes them permanently.
    """
    market = call.load_authorized(Marketplace, oid, Right.MANAGE)
    if enable and not market.is_supported:
        reason = not_supported(f"MARKET_MAD {market.market_mad}").text
        raise action_error(f"{reason}, so marketplace {oid} stays disabled")
    draft = Draft(call)
    was_enabled = draft.update(market).is_enabled
    market.state = ENABLED if enable else DISABLED
    if was_enabled and not enable and not market.is_writable:
        drop = partial(records.drop, draft)
        yield from long_changes.for_each(call, App, market.marketplaceapps, drop)
    yield from draft.commit_in_steps()
