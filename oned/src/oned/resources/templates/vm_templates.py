"""VM templates: any attributes, most of which are checked only when a VM is created from them."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, UPDATED, Draft
from oned.model.calls.failures import Code, Failure, action_error, internal_error, unauthorized
from oned.model.calls.registry import (
    WHOLE_REQUEST,
    Parameter,
    Registry,
    Type,
    Where,
    integer,
    string,
    template,
)
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import (
    acting,
    authorship,
    checks,
    dangling,
    dependents,
    footprint,
    ownership,
    restrictions,
    sealing,
    secrecy,
    verbs,
    weak_references,
)
from oned.model.common.authorship import Authorship
from oned.model.common.lists import Stream
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById, ByName, InText
from oned.model.pools.elements import ID, LOCK, NAME, OWNER, PERMISSIONS, TEMPLATE, number
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.resources import images
from oned.resources.images import Image
from oned.resources.markets import app_texts
from oned.resources.markets.model import App, Marketplace
from oned.resources.templates import own_images, template_details
from oned.resources.templates.service_owners import for_service_owner
from oned.resources.vms import attributes
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.definition import allocation, client_saves, concealing, pricing, spec
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.resources.vms.scheduler import explanation
from oned.resources.vms.storage import disks, file_images
from oned.template import Template, Vector

KIND = Kind(
    type=ObjectType.TEMPLATE,
    root="VMTEMPLATE",
    elements=(ID, *OWNER, NAME, LOCK, PERMISSIONS, number("regtime"), TEMPLATE),
    taken_by="TEMPLATE",
    per_owner=True,
    has_sizes=True,
    called="virtual machine template",
    stored_in="template_pool",
    configured_as="VM",
    shared=False,
)

DRY_RUN_EXTRA_MAX = 64 * 1024
"""The size limit of a dry run's extra template, which is parsed without a pause."""

_NAMING_IMAGE = ("IMAGE", "IMAGE_UNAME", "IMAGE_UID", "OPENNEBULA_MANAGED")
_REMOVABLE = ("DISK", "NIC", "SCHED_ACTION")
_REMOVED = "![CDATA[]]"
"""Sunstone's form sends this text for one of these if the user removes all that a template has."""


@dataclass(slots=True, kw_only=True)
class VmTemplate(PoolObject):
    """A VM template."""

    KIND: ClassVar[Kind] = KIND

    regtime: int


def _check_limits(given: Template) -> None:
    """Refuse a template that is too large, or has too many disks."""
    if len(given.to_xml()) > spec.SIZE_MAX:
        raise internal_error(f"A {KIND.word} has {spec.SIZE_MAX >> 10} KiB at most")
    if len(given.vectors("DISK")) > attributes.DISKS_MAX:
        raise internal_error(
            f"Too many DISK attributes: a VM has {attributes.DISKS_MAX} at most", attribute="DISK"
        )


def _check_user_inputs(call: Call, new: Template, old: Template) -> None:
    """Refuse a non-administrator's new USER_INPUTS that would set a restricted attribute.

    Inputs that ``old`` has too are accepted. The answers are applied with the rights of the user
    who instantiates the template, who may be an administrator.
    """
    added = authorship.user_inputs(call, new) - authorship.user_inputs(call, old)
    if added and not call.caller.is_admin:
        name = authorship.first(added).partition("/")[2]
        raise unauthorized(
            call.caller.uid,
            f"USER_INPUTS includes a restricted attribute {name}",
            attribute=f"USER_INPUTS/{name}",
        )


def _updated(call: Call, found: VmTemplate, old: Template) -> None:
    """Validate an updated template's size, user inputs, attributes and encrypted values."""
    _check_limits(found.template)
    _check_user_inputs(call, found.template, old)
    spec.check_template(found.template, old)
    sealing.check_own(call, KIND, found.template, old=old)


def _is_trusted_owner(found: VmTemplate) -> bool:
    """Return whether to trust a template with no recorded author, judging by its owner.

    oneadmin is trusted, and so is its group unless the template has host paths.
    """
    has_paths = authorship.host_paths(found.template)
    return found.uid == ONEADMIN or (found.gid == ONEADMIN and not has_paths)


AUTHORSHIP: Authorship[VmTemplate] = Authorship(
    lambda call, found: authorship.of_vm_template(call, found.template), _is_trusted_owner
)
RESOURCE: Resource[VmTemplate] = Resource(
    noun="template",
    model=VmTemplate,
    verbs=("filtered_list", "update", "rename", "chown", "lock"),
    before_update=lambda call, found, new: client_saves.tidy(call, new, found.template),
    after_update=_updated,
    quota=partial(footprint.limit, KIND),
    conceal=concealing.of_template,
    authorship=AUTHORSHIP,
)
ownership.CHOWNED.of(VmTemplate)(authorized_keys.warn_after_chown)
UPDATED.of(VmTemplate)(own_images.record_declared)
UPDATED.of(VmTemplate)(pricing.note_update)
DELETED.of(VmTemplate)(pricing.note_deletion)
weak_references.declare(
    VmTemplate,
    "template",
    ById(ObjectType.IMAGE, "TEMPLATE/DISK/IMAGE_ID"),
    ById(ObjectType.VMGROUP, "TEMPLATE/VMGROUP/VMGROUP_ID"),
    *weak_references.OF_NICS,
    ByName(ObjectType.IMAGE, "DISK", "IMAGE"),
    ByName(ObjectType.NET, "NIC", "NETWORK"),
    ByName(ObjectType.NET, "NIC_ALIAS", "NETWORK"),
    ByName(ObjectType.NET, "PCI", "NETWORK"),
    ByName(ObjectType.VMGROUP, "VMGROUP", "VMGROUP"),
    InText(ObjectType.IMAGE, "TEMPLATE/OS|CONTEXT/KERNEL_DS|INITRD_DS|FILES_DS", file_images.names),
)


def _flag(name: str) -> Parameter:
    """Declare an optional boolean API parameter that defaults to False."""
    return Parameter(name, Type.BOOLEAN, default=False)


def register(registry: Registry) -> None:
    """Register the API methods of VM templates, ``one.template.*``."""
    use = verbs.needed(Right.USE, KIND)
    manage = verbs.needed(Right.MANAGE, KIND)
    extra = Parameter(
        "extra", Type.STRING, default="", secret=True, is_template=True, most=WHOLE_REQUEST
    )
    registry.write(
        "one.template.allocate",
        _allocate,
        template("template", secret=True),
        Parameter("app_id", Type.INT, default=NO_OID),
        rights=verbs.needed(Right.CREATE, KIND),
        summary="Create a VM template; app_id, which OpenNebula lacks, is the app it is from",
    )
    registry.write(
        "one.template.instantiate",
        _instantiate,
        *(integer("id"), string("name"), _flag("hold"), extra, _flag("persistent")),
        rights=use,
        summary="Create a VM from a template, or from a persistent copy of it and its images",
    )
    registry.read(
        "one.template.dryrun",
        _dry_run,
        *(
            integer("id"),
            string("name"),
            Parameter("extra", Type.STRING, default="", secret=True, most=2 * spec.SIZE_MAX),
        ),
        _flag("persistent"),
        where=Where.LEADER,
        rights=use,
        summary="Fail like instantiate, or say where the VM would go, as XML (not in OpenNebula)",
    )
    registry.write(
        "one.template.clone",
        _clone,
        *(integer("id"), string("name"), _flag("recursive")),
        rights=(*use, *verbs.needed(Right.CREATE, KIND)),
        summary="Copy a VM template; if recursive, its images too",
    )
    registry.write(
        "one.template.delete",
        _delete,
        *(integer("id"), _flag("recursive")),
        rights=manage,
        summary="Delete a VM template; if recursive, also the unused images that were made for it",
    )
    registry.write(
        "one.template.chmod",
        _chmod,
        *(integer("id"), *ownership.BITS, _flag("recursive")),
        rights=manage,
        summary="Change the permissions of a VM template; if recursive, of its images too",
    )
    registry.read(
        "one.template.info",
        _info,
        *(integer("id"), _flag("extended"), verbs.DECRYPT),
        rights=use,
        summary="One VM template as XML; if extended, with the details of its images and networks",
    )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument, app_id: int = NO_OID) -> int:
    """Create a VM template, and return its ID.

    With ``app_id``, it may have the restricted values that an administrator put into that app.
    """
    new = given.accept()
    call.authorize(create(KIND))
    vouched = Template() if app_id == NO_OID else _vouched_by_app(call, app_id, new)
    _check_user_inputs(call, new, vouched)
    sealing.check_own(call, KIND, new, old=Template())
    for path in restrictions.added(call, verbs.restricted(call, KIND), new, vouched):
        raise unauthorized(
            call.caller.uid, f"VM Template includes a restricted attribute {path}", attribute=path
        )
    is_copied = authorship.of_vm_template(call, new) <= authorship.of_vm_template(call, vouched)
    spec.check_template(new, vouched)
    with Draft(call) as draft:
        stored = insert(draft, new.get("NAME"), new, is_trusted=call.caller.is_admin or is_copied)
        if app_id != NO_OID:
            own_images.record_exported(draft, stored, app_id)
    return stored.oid


def _vouched_by_app(call: Call, oid: int, new: Template) -> Template:
    """Return the VM template of app ``oid``, whose privileged values ``new`` may then have too.

    Returns an empty template if no administrator wrote the app, or if it is not in an http or s3
    marketplace. Refuses if the caller may not use the app, or ``new`` has privileged values from an
    untrusted app.
    """
    app = call.load_authorized(App, oid, Right.USE)
    text = app_texts.vm_template(app)
    if app_texts.AUTHORSHIP.is_trusted(call, app):
        # The apps of a public marketplace are an administrator's only once one exports them.
        market = Marketplace.load(call.reader, app.market_id)
        return text if market and market.is_writable else Template()
    if suspect := app_texts.privileged(call, text) & app_texts.privileged(call, new):
        raise unauthorized(
            call.caller.uid,
            f"App {oid} sets the restricted attribute {authorship.first(suspect)}, which no"
            " administrator wrote. If you trust it, create the template with onetemplate create",
        )
    return Template()


def insert(draft: Draft, name: str, new: Template, *, is_trusted: bool) -> VmTemplate:
    """Insert and return a new template of the caller, after checking rights, name and size.

    ``new`` becomes its content, and its restricted attributes must have been checked already.
    ``is_trusted`` says that an administrator wrote its other privileged values.
    """
    call = draft.call
    call.authorize(create(KIND))
    verbs.check_free_name(call, RESOURCE, name)
    check_quota = RESOURCE.quota(call, call.caller.uid, NO_OID)
    new.remove("NAME")
    _check_limits(new)
    sealing.seal(draft, KIND, new, old=Template())
    created = draft.insert(call.own(VmTemplate(name=name, regtime=call.now, template=new)))
    check_quota(created)
    AUTHORSHIP.record(draft, created, is_trusted=is_trusted)
    own_images.record_new(draft, created)
    return created


def load_usable(call: Call, oid: int, *, lock: bool = True) -> VmTemplate:
    """Load a template to copy or instantiate, or raise ``Failure``. It must not be saved.

    For an onlooker, it has RANDOM_PASSWD instead of its console's password.
    """
    source = call.load_authorized(VmTemplate, oid, Right.USE, lock=lock)
    if secrecy.is_onlooker(call, source, KIND.type):
        concealing.randomize_password(source.template)
    return source


def _clone(call: Call, oid: int, name: str, recursive: bool) -> int:
    """Copy a template, and its images too if ``recursive``. Return the copy's ID."""
    call.authorize(needs(Right.USE, call.view(VmTemplate, oid), KIND), create(KIND))
    source = load_usable(call, oid)
    with Draft(call) as draft:
        copy = insert(draft, name, source.template, is_trusted=AUTHORSHIP.is_trusted(call, source))
        if recursive:
            _clone_images(draft, copy, source.uid, persistent=False)
    return copy.oid


def _clone_images(draft: Draft, made: VmTemplate, uid: int, *, persistent: bool) -> None:
    """Clone the image of each DISK, and change the template ``made`` to use the clones.

    Images that are given by name are by default looked up among those of user ``uid``.

    ``persistent`` makes the clones persistent, except for CD-ROMs.
    """
    vectors = made.template.vectors("DISK")
    made.template.remove("DISK")
    for position, disk in enumerate(vectors):
        values = dict(disk)
        if disks.has_image(disk):
            original = images.find(draft.call, disk, uid)
            wanted = original.type != images.Type.CDROM if persistent else None
            clone = images.clone(
                draft, original.oid, f"{made.name}-disk-{position}", persistent=wanted
            )
            values = checks.given(disk, without=_NAMING_IMAGE) | {"IMAGE_ID": str(clone.oid)}
        made.template.add("DISK", Vector(values))
    own_images.record_new(draft, made)


@for_service_owner
def _instantiate(  # noqa: PLR0917  # the parameters of the API
    call: Call, oid: int, name: str, hold: bool, given: TemplateArgument, persistent: bool
) -> int:
    """Create a VM from template ``oid`` and extra attributes, and return the VM's ID."""
    return _create_vm(call, oid, name, given, hold=hold, persistent=persistent).oid


def _dry_run(call: Call, oid: int, name: str, extra: str, persistent: bool) -> Stream:
    """Simulate ``instantiate`` without storing anything, and explain the VM's placement as XML."""
    if len(extra) > DRY_RUN_EXTRA_MAX:
        raise action_error(f"The extra template has {DRY_RUN_EXTRA_MAX >> 10} KiB at most")

    def create(own: Call) -> Steps[Vm]:
        """Create and return the VM in a copy of the call, whose changes are discarded."""
        given = TemplateArgument.parse(extra)
        vm = _create_vm(own.again(), oid, name, given, hold=False, persistent=persistent)
        yield len(vm.body())
        return vm

    return explanation.explain(call, call.sliced("VM", create))


def _create_vm(
    call: Call, oid: int, name: str, given: TemplateArgument, *, hold: bool, persistent: bool
) -> Vm:
    """Create and return a VM from template ``oid`` and the extra attributes ``given``.

    With ``persistent``, the template and its images are copied first, and the VM uses the copies.
    """
    source = load_usable(call, oid)
    if is_for_routers(source):
        raise action_error("Virtual router templates cannot be instantiated")
    origin = merge(call, source, given)
    if checks.is_yes(origin.template, "VROUTER"):
        origin.warnings.append("VROUTER of the template is ignored: only YES marks a router")
    with for_owner(call, source), Draft(call) as draft:
        if persistent:
            stored = replace(source, template=origin.template)
            is_trusted = AUTHORSHIP.after_edit(call, stored, source)
            copy_name = name or f"{source.name}-copy"
            source = insert(draft, copy_name, source.template, is_trusted=is_trusted)
            _clone_images(draft, source, call.caller.uid, persistent=True)
        return create_vm(draft, source, name, origin, hold=hold)


def is_for_routers(source: VmTemplate) -> bool:
    """Return True if the template has VROUTER = YES, and so is only for virtual routers."""
    return source.template.get("VROUTER").upper() == "YES"


def merge(call: Call, source: VmTemplate, given: TemplateArgument) -> Origin:
    """Check extra attributes, and merge them into ``source``, which must not be saved afterwards.

    Returns an ``Origin`` with the template's former content, and whether that is trusted.
    """
    new = source.template
    extra = given.accept()
    for name in _REMOVABLE:
        if extra.values(name) == [_REMOVED]:
            extra.set(name, Vector())
    origin = Origin(
        Template.stored(new),
        is_trusted=AUTHORSHIP.is_trusted(call, source),
        is_offer=pricing.is_offer(call, source),
        extra=frozenset(extra.names()),
    )
    acting.check_stored(call, source, extra, is_trusted=origin.is_trusted)
    if not origin.is_trusted and authorship.is_of_administrators(source):
        _check_answers(call, new, extra)
    template_details.drop_original_sizes(call, extra, source.uid)
    verbs.check_restricted_over(call, KIND, extra, new)
    _check_user_inputs(call, extra, new)
    sealing.check_own(call, KIND, extra, old=new)
    new.merge(extra)
    return origin


def _check_answers(call: Call, stored: Template, extra: Template) -> None:
    """Refuse ``extra`` attributes that answer an untrusted template's privileged user inputs.

    Clients trust the user inputs of a template by its owner, who may not have written them.
    """
    for path, _ in authorship.user_inputs(call, stored):
        if (name := path.partition("/")[2]) in extra:
            raise unauthorized(
                call.caller.uid,
                f"A user wrote {path} of this template, which would set {name} with your rights",
                attribute=name,
            )


@contextmanager
def for_owner(call: Call, source: VmTemplate) -> Iterator[None]:
    """Run the block as the user and group in the template's AS_UID and AS_GID, if set.

    Removes those attributes from ``source``. Refuses unless the acting user has USE on the
    template.
    """
    with acting.as_owner(call, acting.take_owner(call, source.template)):
        call.authorize(needs(Right.USE, source, KIND))
        yield


def create_vm(draft: Draft, source: VmTemplate, name: str, origin: Origin, *, hold: bool) -> Vm:
    """Create a VM from the template ``source`` in the draft, and return the VM.

    Call ``merge`` first, which adds the extra attributes to ``source`` and returns ``origin``.
    """
    new = source.template.copy()
    new.set("NAME", name)
    new.set("TEMPLATE_NAME", source.name)
    new.set("TEMPLATE_ID", str(source.oid))
    try:
        vm = allocation.allocate(draft, new, hold=hold, origin=origin)
    except Failure as failure:
        if failure.code is not Code.INTERNAL:
            raise
        text = f"Error allocating a new {KIND.word}. {failure.text}"
        raise failure.restated(Code.ALLOCATE, text) from None
    authorized_keys.warn_of_inherited(draft, vm, stored=origin.template, merged=source.template)
    return vm


def _image_ids(call: Call, found: VmTemplate) -> list[int]:
    """Return the IDs of a template's images that exist, without duplicates."""
    oids = set()
    for disk in filter(disks.has_image, found.template.vectors("DISK")):
        with suppress(Failure):
            oids.add(images.find(call, disk, found.uid).oid)
    return sorted(oids)


def _delete(call: Call, oid: int, recursive: bool) -> int:
    """Delete template ``oid``, and return ``oid``.

    With ``recursive``, also start deleting the images that were made for it, unless something else
    uses them. A warning names each image that stays.
    """
    vm_template = call.load_authorized(VmTemplate, oid, Right.MANAGE)
    dependents.warn(call, vm_template)
    with Draft(call) as draft:
        verbs.remove(draft, RESOURCE, vm_template)
        if recursive:
            own_images.delete(draft, vm_template)
    return oid


def _chmod(call: Call, oid: int, *arguments: int) -> int:
    """Set a template's permissions, and return ``oid``.

    ``arguments`` are the permission bits, followed by a flag to set those of its images too.
    """
    *bits, recursive = arguments
    with Draft(call) as draft:
        vm_template = draft.edit(VmTemplate, oid)
        ownership.set_permissions(call, vm_template, bits)
        for image_id in _image_ids(call, vm_template) if recursive else ():
            ownership.set_permissions(call, draft.edit(Image, image_id), bits)
    return oid


def _info(call: Call, oid: int, extended: bool, decrypt: bool) -> str:
    """Return a template's XML; if ``extended``, with details of its images and networks."""
    stored = call.load_authorized(VmTemplate, oid, Right.USE, lock=False)
    if extended:
        template_details.extend(call, stored.template, stored.uid)
    body = dangling.shown(call, VmTemplate, stored.body())
    body = sealing.shown(call, VmTemplate, body, clear=decrypt)
    return secrecy.shown(call, KIND.type, RESOURCE.conceal, body)
