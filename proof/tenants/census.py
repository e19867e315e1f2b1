"""Reads all objects of a zone through its API, as oneadmin."""

from collections.abc import Awaitable, Callable
from typing import Any

from lxml import etree
from lxml.etree import _Element

from oned.resources.catalogue import all_methods

type Element = _Element
type Census = dict[str, dict[int, Element]]
"""Objects by the noun in their methods' names, and by ID. VMs that are done are left out."""

_REGISTRY = all_methods()
METHODS = {name[4:]: _REGISTRY.get(name) for name in _REGISTRY.names() if name.startswith("one.")}
NOUNS = [name.removesuffix("pool.info") for name in METHODS if name.endswith("pool.info")]

_EVERYTHING = {"filter": -2, "start": -1, "end": -1, "state": -1, "query": "", "type": 0}
_SHORT_IN_LISTS = ("vm", "vn", "user", "group")


async def take(read: Callable[..., Awaitable[Any]]) -> Census:
    census: Census = {}
    for noun in NOUNS:
        method = f"{noun}pool.info"
        pool = await read(method, *(_EVERYTHING[it.name] for it in METHODS[method].parameters))
        census[noun] = {number(it, "ID"): it for it in etree.fromstring(pool).iterfind("*[NAME]")}
        for oid in census[noun] if noun in _SHORT_IN_LISTS else ():
            census[noun][oid] = etree.fromstring(await read(f"{noun}.info", oid))
    return census


def number(element: Element, path: str) -> int:
    return int(element.findtext(path) or -1)


def numbers(element: Element, path: str) -> set[int]:
    """Collect the IDs at a path, also from lists with commas."""
    return {int(oid) for it in element.iterfind(path) if it.text for oid in it.text.split(",")}


def text(element: Element) -> str:
    return etree.tostring(element, encoding="unicode")
