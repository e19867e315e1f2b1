"""Turns an edited XML body back into an object, and refuses edits that would be lost."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from lxml import etree

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.pools.objects import MODELS, Kind, PoolObject
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.template import Template

_PARSER = etree.XMLParser(resolve_entities=False, remove_comments=True, remove_pis=True)
_COMPUTED = ("RUNNING_VMS", "CLONING_OPS", "PREV_STATE", "PREV_LCM_STATE")


def models() -> dict[str, type[PoolObject]]:
    """Return every kind of object by its table."""
    return {model.KIND.table: model for model in MODELS.values()}


@contextmanager
def checked(subject: str) -> Iterator[None]:
    """Convert the errors that an invalid body causes in the block to a ``Failure`` about
    ``subject``.

    Models do not validate stored XML, so they raise errors such as ``KeyError``.
    """
    try:
        yield
    except etree.XMLSyntaxError as error:
        raise action_error(f"The body of {subject} is not XML, in line {error.lineno}") from None
    except (ValueError, LookupError, ArithmeticError, AssertionError) as error:
        cause = f"it lacks {error}" if isinstance(error, KeyError) else str(error)[:200]
        raise action_error(f"The body of {subject} would be invalid: {cause}") from None


def parse(body: str) -> etree._Element:
    """Parse XML and return its root. Raise ``ValueError`` if it has a DOCTYPE."""
    root = etree.fromstring(body.encode(), _PARSER)
    if root.getroottree().docinfo.doctype:  # type: ignore[union-attr]  # The stubs lack it.
        raise ValueError("it has a DOCTYPE")
    return root


def build(call: Call, model: type[PoolObject], root: etree._Element) -> PoolObject:
    """Build and return an object of ``model`` from the edited XML ``root``. Nothing is stored.

    PREV_STATE and PREV_LCM_STATE in ``root`` are overwritten with STATE and LCM_STATE. Invalid XML
    raises errors such as ``ValueError``, so call this within ``checked``, which converts them.
    """
    kind = model.KIND
    if root.tag != kind.root:
        raise ValueError(f"its root must be {kind.root}")
    for name in ("STATE", "LCM_STATE"):
        for former in root.iterfind(f"PREV_{name}"):  # Models read the state from either.
            former.text = root.findtext(name)
    if root.xpath("(TEMPLATE | USER_TEMPLATE)//*[contains(text(), ']]>')]"):
        raise ValueError("a value in a template cannot contain ]]>")
    edited = model.parse(etree.tostring(root, encoding="unicode"))
    # Stored templates are searched as text, so they need the form in which a server writes them.
    for attribute in ("spec", "template") if isinstance(edited, Vm) else ("template",):
        setattr(edited, attribute, Template.stored(list(getattr(edited, attribute))))
    for relation, members in edited.reference_sets().items():
        members.bind(call.reader, relation, edited.oid)
    if isinstance(edited, Host):
        edited.share["RUNNING_VMS"] = len(edited.vms)
    return edited


def first_lost(kind: Kind, wanted: etree._Element, stored: PoolObject) -> str | None:
    """Return the XML path of the first edited value that saving would lose, or None.

    ``wanted`` is the edited XML, and ``stored`` is the object that was built from it.

    Computed elements, such as RUNNING_VMS, are ignored.
    """
    lost = _values(wanted) - _values(parse(stored.body()))
    paths = (path for path, _ in lost if path.rpartition("/")[2] not in _COMPUTED)
    return next((f"/{kind.root}/{path}" for path in paths), None)


def _values(root: etree._Element) -> Counter[tuple[str, str]]:
    """Count each pair of element path and non-empty text below ``root``."""

    def leaves(parent: etree._Element, prefix: str) -> Iterator[tuple[str, str]]:
        """Yield the path and text of each descendant that has text."""
        for child in parent:
            text = child.text or ""
            if text.strip() if len(child) else text:
                yield f"{prefix}{child.tag!s}", text
            yield from leaves(child, f"{prefix}{child.tag!s}/")

    return Counter(leaves(root, ""))
