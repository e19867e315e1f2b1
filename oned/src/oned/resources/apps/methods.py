"""The API methods of marketplace apps, ``one.marketapp.*``.

In a federation they run in the master zone. A slave zone first checks its own images and templates,
and sends the result along as ``prepared``.
"""

import msgspec

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import action_error, internal_error, unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, boolean, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import (
    authorship,
    checks,
    dependents,
    ownership,
    sealing,
    verbs,
    weak_references,
)
from oned.model.common.dependents import Dependency
from oned.model.common.weak_references import InText
from oned.resources.apps import files, jobs
from oned.resources.images.files import BEING_COPIED
from oned.resources.markets import app_texts, attributes, federation
from oned.resources.markets.model import APPS_MAX, App, AppState, AppType, Marketplace
from oned.resources.markets.records import APPS, PUBLISH
from oned.resources.templates import vm_templates
from oned.template import Attribute, Template, Vector, types

FROM_TEMPLATE = "FROM_TEMPLATE"
_TYPE = types.Choice("IMAGE", "VMTEMPLATE", "SERVICE_TEMPLATE")
_MANAGE = verbs.needed(Right.MANAGE, App.KIND)


class _Local(msgspec.Struct):
    """What the master needs to know of a slave's objects.

    Attributes:
        source: the attributes of the VM template that FROM_TEMPLATE names.
        size, format, regtime: of the image.
    """

    source: list[tuple[str, str | dict[str, str]]]
    size: int = 0
    format: str = ""
    regtime: int = 0


def _is_disk_of(_call: Call, name: str, uid: int, app: App) -> bool:
    """Return True if APP = ``name``, in a disk of user ``uid``'s template app, means ``app``."""
    return (name, uid) == (app.name, app.uid)


weak_references.declare(
    App, "marketapp", InText(ObjectType.MARKETPLACEAPP, "TEMPLATE/DISK/APP", _is_disk_of)
)
dependents.declare(
    Dependency(App, ObjectType.IMAGE, lambda _call, image: image.app_clones, BEING_COPIED)
)


def register(registry: Registry) -> None:
    registry.write(
        "one.marketapp.allocate",
        _allocate,
        *(template("template", secret=True), integer("market_id")),
        at_master=True,
        prepare=_prepare,
        rights=("CREATE MARKETPLACEAPP", "USE MARKETPLACE"),
        summary="Publish a VM template, or an image with USE on it; LOCKED during the copy",
    )
    registry.write(
        "one.marketapp.delete",
        _delete,
        integer("id"),
        at_master=True,
        rights=_MANAGE,
        summary="Delete an app and its file; with ADMIN, a second call stops waiting",
    )
    registry.write(
        "one.marketapp.enable",
        _enable,
        *(integer("id"), boolean("enable")),
        at_master=True,
        rights=_MANAGE,
        summary="Enable or disable an app for exports",
    )
    registry.write(
        "one.marketapp.chown",
        _chown,
        *(integer("id"), integer("user_id"), integer("group_id")),
        at_master=True,
        rights=_MANAGE,
        summary="Give an app of an http or s3 marketplace to another user or group",
    )
    verbs.register(registry, APPS)


def _allocate(
    call: Call, given: TemplateArgument, market_id: int, prepared: str | None = None
) -> int:
    """Create an app, start publishing its image if it has one, and return the app's ID.

    ``prepared`` comes from a slave, which has already checked the caller's rights.
    """
    market = call.load(Marketplace, market_id)
    image = None
    if prepared is None:
        app, _ = _checked(call, given, market)
    else:
        app, local = _from_slave(call, given, market, prepared)
    with Draft(call) as draft:
        sealing.seal(draft, App.KIND, app.template, old=Template())
        draft.update(market).marketplaceapps.add(draft.insert(call.own(app)).oid)
        app_texts.AUTHORSHIP.record(draft, app, is_trusted=True)
        if app.type != AppType.IMAGE:
            return app.oid
        if prepared is None:
            image = files.origin(call, app, market)
        origin = image or local
        app.source = files.new_source(call, app, market)
        app.size = origin.size
        app.format = origin.format
        if image and not call.membership.epoch:
            files.order_copy(draft, app, market, image)
        else:
            jobs.add(draft, app, market.zone_id, PUBLISH, origin.regtime)
    return app.oid


def _prepare(call: Call, given: TemplateArgument, market_id: int) -> str:
    """Validate a new app in a slave, and return its image's and VM template's data as JSON."""
    market = call.load(Marketplace, market_id)
    app, source = _checked(call, given, market)
    local = _Local(
        [(name, value if isinstance(value, str) else dict(value)) for name, value, _ in source]
    )
    if app.type == AppType.IMAGE:
        image = files.origin(call, app, market)
        local.size = image.size
        local.format = image.format
        local.regtime = image.regtime
    return msgspec.json.encode(local).decode()


def _checked(call: Call, given: TemplateArgument, market: Marketplace) -> tuple[App, Template]:
    """Check the caller's rights to create an app in ``market``, and build the app from ``given``.

    Returns:
        The unsaved app, and the content of the VM template that FROM_TEMPLATE names (empty without
        that attribute).
    """
    call.authorize(create(App.KIND), needs(Right.USE, market, Marketplace.KIND))
    app = _new(call, given, market)
    return app, _check_author(call, app)


def _from_slave(
    call: Call, given: TemplateArgument, market: Marketplace, prepared: str
) -> tuple[App, _Local]:
    """Build a new app that a slave has authorized. Return it with the decoded ``prepared``."""
    try:
        local = msgspec.json.decode(prepared, type=_Local)
    except msgspec.MsgspecError:
        raise wrong_parameter("The slave zone has not checked the app") from None
    app = _new(call, given, market)
    app.template.remove(FROM_TEMPLATE)
    source = [
        Attribute(name, value if isinstance(value, str) else Vector.stored(value))
        for name, value in local.source
    ]
    app_texts.check_author(call, app, Template.stored(source))  # This oned.conf may restrict more.
    return app, local


def _new(call: Call, given: TemplateArgument, market: Marketplace) -> App:
    """Build an unsaved app. Refuse if the marketplace is read-only, disabled or another zone's."""
    if not market.is_writable:
        raise action_error(f"Create disabled for market: {market.name}")
    federation.require_own(call, market)
    if not market.is_enabled:
        raise action_error(f"Marketplace {market.oid} is disabled")
    with verbs.creating(App.KIND):
        return _from_template(call, given.accept(), market)


def _check_author(call: Call, app: App) -> Template:
    """Refuse privileged values in a new app, unless an administrator wrote them.

    Removes FROM_TEMPLATE from the app, and returns the content of the VM template that it named, or
    an empty template.
    """
    source = Template()
    suspect = authorship.Values()
    if (oid := checks.optional(app.template, FROM_TEMPLATE, types.Integer(), None)) is not None:
        original = call.load_authorized(vm_templates.VmTemplate, oid, Right.USE, lock=False)
        source = original.template
        if not vm_templates.AUTHORSHIP.is_trusted(call, original):
            suspect = vm_templates.AUTHORSHIP.find(call, original)
        app.template.remove(FROM_TEMPLATE)
    if suspect and (untrusted := suspect & app_texts.AUTHORSHIP.find(call, app)):
        raise unauthorized(
            call.caller.uid,
            f"{authorship.first(untrusted)} of template {oid} cannot be published: no administrator"
            " wrote it",
        )
    app_texts.check_author(call, app, source)
    return source


def _from_template(call: Call, new: Template, market: Marketplace) -> App:
    """Return an unsaved app in ``market`` whose template is ``new``, from which NAME is removed.

    Refuses invalid attributes, a name that is taken, a full marketplace and an exceeded quota.
    """
    checks.accept(attributes.APP, new)
    verbs.check_free_name(call, APPS, new.get("NAME"))
    if not new.get("ORIGIN_ID"):
        raise internal_error("Missing ORIGIN_ID for the MARKETPLACEAPP")
    if len(market.marketplaceapps) >= APPS_MAX:
        raise internal_error(f"A marketplace has {APPS_MAX} apps at most")
    app = App(
        name=new.get("NAME"),
        type=AppType[checks.optional(new, "TYPE", _TYPE, "IMAGE")],
        origin_id=checks.required(new, "ORIGIN_ID", types.Integer(-1)),
        version="0.0",
        regtime=call.now,
        zone_id=federation.callers_zone(call),
        market_id=market.oid,
        market=market.name,
        template=new,
    )
    new.remove("NAME")
    app.follow_template()
    APPS.quota(call, call.caller.uid, app.oid)(app)
    return app


def _delete(call: Call, oid: int) -> int:
    """Begin to delete an app and its file, and return ``oid``.

    If the deletion is already under way, this needs ADMIN, and removes the app without waiting.
    """
    app = call.load_authorized(App, oid, Right.MANAGE)
    dependents.warn(call, app)
    job = jobs.of(call, oid)
    uses_jobs = jobs.are_used(call, oid)
    with Draft(call) as draft:
        if job and job.purpose != PUBLISH:
            call.authorize(needs(Right.ADMIN, app, App.KIND))
            jobs.abandon(draft, app)
        elif not uses_jobs and files.is_being_deleted(call, app):
            call.authorize(needs(Right.ADMIN, app, App.KIND))
            files.abandon(draft, app)
        elif not (market := call.load(Marketplace, app.market_id)).is_writable:
            raise action_error(
                f"Cannot delete {App.KIND.word}. Delete disabled for market: {market.name}"
            )
        elif uses_jobs:
            jobs.delete(draft, app, market)
        else:
            files.delete(draft, app, market)
    return oid


def _enable(call: Call, oid: int, enable: bool) -> int:
    """Switch an app between READY and DISABLED, and return ``oid``.

    In other states the call succeeds without effect, as in OpenNebula.
    """
    app = call.load_authorized(App, oid, Right.MANAGE)
    if app.state in (AppState.READY, AppState.DISABLED):
        app.state = AppState.READY if enable else AppState.DISABLED
    save(call, app)
    return oid


def _chown(call: Call, oid: int, uid: int, gid: int) -> int:
    """Change an app's owner and group, and return ``oid``. Refuse in a public marketplace."""
    with Draft(call) as draft:
        app = ownership.set_owner(draft, APPS, oid, uid, gid)
        market = Marketplace.load(call.reader, app.market_id)
        if market and not market.is_writable:
            raise internal_error(
                f"App {oid}: Changing the ownership for an App from the public Marketplace is not"
                " permitted"
            )
    return oid
