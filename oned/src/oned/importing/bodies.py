"""Parses OpenNebula's XML bodies into our models.

Our own parsers trust their input. These bodies are foreign, and ``onedb upgrade`` has indented many
of them, so templates are rebuilt attribute by attribute.
"""

from lxml import etree

from oned.model.access.permissions import LOCK_LEVELS
from oned.model.pools.objects import READ_ONLY, PoolObject
from oned.template import Attribute, Template, Vector

type Element = etree._Element  # noqa: SLF001

_PARSER = etree.XMLParser(
    resolve_entities=False,
    no_network=True,
    huge_tree=True,
    collect_ids=False,
    remove_comments=True,
    remove_pis=True,
    encoding="utf-8",
)
_TOO_DEEP = etree.XPath("boolean(*/*/*)")
_HAS_CDATA_END = etree.XPath("contains(., ']]>')")
_TEMPLATES = ("TEMPLATE", "USER_TEMPLATE")
_ADAPTED = (*_TEMPLATES, READ_ONLY, "PREV_STATE", "PREV_LCM_STATE", "LOCK")


def parse(text: str, root: str) -> Element:
    """Parse a body with this root, or raise ``ValueError``."""
    try:
        element = etree.fromstring(text.encode(), _PARSER)
    except etree.XMLSyntaxError as error:  # Its message may quote the text.
        raise ValueError(f"it is no well-formed XML at line {error.lineno}") from None
    if element.tag != root or element.getroottree().docinfo.internalDTD is not None:
        raise ValueError(f"it is no plain {root} element")
    return element


def template(element: Element | None, only: tuple[str, ...] = ()) -> Template:
    """Build a template from an element's children: all of them, or those whose tags are in
    ``only``.

    None gives an empty template. Raise ``ValueError`` if a value has nested markup or contains
    ``]]>``.
    """
    if element is None:
        return Template()
    if _TOO_DEEP(element) or (
        _HAS_CDATA_END(element) and any("]]>" in text for text in element.itertext())
    ):
        raise ValueError(f"its {element.tag} has a value with markup")
    return Template.stored(
        Attribute(str(child.tag), Vector.stored(fields(child)) if len(child) else child.text or "")
        for child in element.iterchildren(*only)
    )


def fields(element: Element | None) -> dict[str, str]:
    """Return the texts of an element's children, by name."""
    return {} if element is None else {it.tag: it.text or "" for it in element}


def set_text(element: Element, tag: str, text: str) -> None:
    """Set the text of a child, which is added if it is missing."""
    child = element.find(tag)
    (etree.SubElement(element, tag) if child is None else child).text = text


def build[T: PoolObject](model: type[T], element: Element) -> T:
    """Build an instance of ``model`` from its XML.

    ``element`` is changed: its templates and any read-only mark are removed, and its lock and
    previous states are normalized.
    """
    templates = {}
    for child in list(element.iterchildren(*_ADAPTED)):
        tag = str(child.tag)
        if tag in _TEMPLATES:
            templates[tag] = template(child)
            element.remove(child)
        elif tag == READ_ONLY:
            element.remove(child)
        elif tag.startswith("PREV_"):  # Our models have one attribute for both.
            child.text = element.findtext(tag.removeprefix("PREV_"))
        elif tag == "LOCK":
            if level := LOCK_LEVELS.get(int(child.findtext("LOCKED") or 0)):
                set_text(child, "LOCKED", str(level))
            else:
                element.remove(child)
    instance = model.parse(etree.tostring(element, encoding="unicode", with_tail=False))
    if "USER_TEMPLATE" in model.KIND.tags:
        instance.spec = templates.pop("TEMPLATE", Template())  # type: ignore[attr-defined]
    instance.template = next(iter(templates.values()), Template())
    return instance


def replace(target: Template, name: str, vectors: list[dict[str, str]]) -> None:
    """Replace all attributes called ``name`` in ``target`` with ``vectors``."""
    target.remove(name)
    for items in vectors:
        target.add(name, Vector.stored(items))
