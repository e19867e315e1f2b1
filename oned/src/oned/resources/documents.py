"""Documents: templates of any type, which OneFlow and other clients keep here."""

from dataclasses import dataclass
from functools import partial
from typing import ClassVar

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import Condition, create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Registry, integer, string, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, footprint, lists, sealing, verbs
from oned.model.common.lists import Listing
from oned.model.common.resource import Resource
from oned.model.pools import names
from oned.model.pools.elements import ID, LOCK, NAME, OWNER, PERMISSIONS, TEMPLATE, number
from oned.model.pools.objects import NO_OID, Kind, PoolObject
from oned.template import Template, types
from oned.template.schema import Schema

KIND = Kind(
    type=ObjectType.DOCUMENT,
    root="DOCUMENT",
    elements=(ID, *OWNER, NAME, number("type", column=True), PERMISSIONS, LOCK, TEMPLATE),
    has_sizes=True,
    shared=False,
)


@dataclass(slots=True, kw_only=True)
class Document(PoolObject):
    """A document; ``type`` is any number (100 a OneFlow service, 101 its template)."""

    KIND: ClassVar[Kind] = KIND

    type: int


RESOURCE: Resource[Document] = Resource(
    noun="document",
    model=Document,
    verbs=("info", "update", "rename", "delete", "chmod", "chown", "lock"),
    quota=partial(footprint.limit, KIND),
)


def register(registry: Registry) -> None:
    """Register the API methods ``one.document.*`` and ``one.documentpool.info``."""
    registry.write(
        "one.document.allocate",
        _allocate,
        *(template("template", secret=True), integer("type")),
        rights=verbs.needed(Right.CREATE, KIND),
        summary="Create a document of a type",
    )
    registry.write(
        "one.document.clone",
        _clone,
        *(integer("id"), string("name")),
        rights=(*verbs.needed(Right.USE, KIND), *verbs.needed(Right.CREATE, KIND)),
        summary="Create a document with the template of another",
    )
    registry.read(
        "one.documentpool.info",
        _pool_info,
        *(integer("filter"), integer("start"), integer("end"), integer("type")),
        summary="Documents of a type that the caller may see, as XML",
    )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument, kind: int) -> int:
    """Create a document of type ``kind`` from the given template, and return its ID."""
    template = given.accept()
    call.authorize(create(Document.KIND))
    checks.review(call, Schema({"NAME": types.TEXT}), template)
    name = template.get("NAME")
    template.remove("NAME")
    verbs.check_restricted(call, RESOURCE, template)
    return _insert(call, name, kind, template)


def _clone(call: Call, oid: int, name: str) -> int:
    """Create a copy of a document under a new name, and return the copy's ID."""
    source = call.load(Document, oid)
    call.authorize(needs(Right.USE, source, Document.KIND), create(Document.KIND))
    return _insert(call, name, source.type, source.template)


def _insert(call: Call, name: str, kind: int, template: Template) -> int:
    """Store a new document for the caller, with its secrets encrypted, and return its ID.

    An empty name becomes ``document-<ID>``. Refuses a name that is too long, or an exceeded quota.
    """
    caller = call.caller
    check_quota = RESOURCE.quota(call, caller.uid, NO_OID)
    with Draft(call) as draft:
        sealing.seal(draft, Document.KIND, template, old=Template())
        if fault := names.check_length(name):
            raise internal_error(fault, attribute="NAME", reason=fault.reason)
        document = call.own(Document(name=name, type=kind, template=template))
        oid = draft.insert(document).oid
        document.name = name or f"document-{oid}"
        check_quota(document)
    return oid


def _pool_info(call: Call, flag: int, start: int, end: int, kind: int) -> Listing:
    """List the visible documents of type ``kind``, by ownership filter and ID range."""
    chosen = lists.choose(
        call,
        Document.KIND,
        filter_flag=flag,
        start=start,
        end=end,
        where=Condition("type = ?", (kind,)),
    )
    return verbs.listing(call, RESOURCE, chosen, has_parts=True)
