"""The commands that show and edit the stored XML (body) of objects, through a running zone."""

import json
import operator
import re
from collections.abc import Callable, Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any

import click
from lxml import etree

from oned.base import textfiles
from oned.cli.client import Client
from oned.cli.command import argument
from oned.cli.server.onedb import live
from oned.cli.server.onedb.group import onedb
from oned.cli.terminal import echo
from oned.model.tables import counters, repairs

ATTEMPTS_MAX = 10
"""An edit is retried if the object has changed since it was read."""

_PARSER = etree.XMLParser(resolve_entities=False, strip_cdata=False, remove_blank_text=True)
_EXPRESSION = re.compile(r"((?:[^\[=!<>]|\[[^\]]*\])+)(=|!=|>=|<=|>|<)(.*)", re.DOTALL)
_ORDERS = {"<": operator.lt, ">": operator.gt, "<=": operator.le, ">=": operator.ge}
_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")

Element = etree._Element  # noqa: SLF001


def _stored(client: Client, kind: str, oid: int | None) -> Iterator[tuple[int, str]]:
    """Fetch and yield (ID, body) for the object ``oid``, or for None all objects of ``kind``."""
    first, last = (0, counters.OID_MAX) if oid is None else (oid, oid)
    while first <= last and (page := json.loads(client.call("one.zone.bodies", kind, first, last))):
        yield from page
        first = page[-1][0] + 1


def _one(client: Client, kind: str, oid: int) -> str:
    """Fetch one object's body, or raise ``ClickException`` if the object does not exist."""
    for _, body in _stored(client, kind, oid):
        return body
    raise click.ClickException(f"Object with id {oid} not found")


def _parse(text: str, subject: str) -> Element:
    """Parse ``text`` as XML. If it is invalid, raise ``ClickException``: "<subject> is not XML"."""
    try:
        return etree.fromstring(re.sub(r"^\s*<\?xml.*?\?>", "", text), _PARSER)
    except etree.XMLSyntaxError as error:
        raise click.ClickException(f"{subject} is not XML: {error.msg}") from None


def _text(root: Element, *, is_pretty: bool = False) -> str:
    """Serialize an element as XML, indented if ``is_pretty``."""
    return etree.tostring(root, encoding="unicode", pretty_print=is_pretty).rstrip()


def _shown(body: str) -> str:
    """Return a body as indented XML. Invalid XML is unchanged, so that it can be corrected."""
    try:
        return _text(_parse(body, ""), is_pretty=True)
    except click.ClickException:
        return body


def _replace(client: Client, kind: str, oid: int, old: str, new: Element) -> bool:
    """Store ``new`` as the object's body if that is still ``old``. Return True if it was stored."""
    return bool(client.call("one.zone.setbody", kind, oid, repairs.digest([old]), _text(new)))


def _evaluate(root: Element, xpath: str) -> Any:
    """Return the result of an XPath on ``root``. An invalid XPath is a usage error."""
    try:
        return root.xpath(xpath)
    except (etree.XPathError, ValueError) as error:
        raise click.UsageError(f"The XPath '{xpath}' is invalid: {error}") from None


def _elements(root: Element, xpath: str) -> list[Element]:
    """Return the elements that an XPath selects. Any other kind of result is a usage error."""
    result = _evaluate(root, xpath)
    if not isinstance(result, list) or not all(map(etree.iselement, result)):
        raise click.UsageError(f"The XPath '{xpath}' must select elements")
    return result


def _filter(xpath: str | None, expression: str | None) -> Callable[[Element], bool]:
    """Return a predicate that tells whether an object's XML matches a filter.

    The filter is the comparison ``expression``, such as ``STATE>3``, or without one ``xpath``.
    Without either, every object matches. A malformed expression is a usage error.
    """
    if expression is None:
        return lambda root: xpath is None or bool(_evaluate(root, xpath))
    if not (parts := _EXPRESSION.fullmatch(expression)):
        raise click.UsageError(f"Expression malformed: '{expression}'. Example: UNAME=oneadmin")
    path, sign, wanted = (part.strip() for part in parts.groups())
    if sign in _ORDERS and not _NUMBER.fullmatch(wanted):
        raise click.UsageError(f"Expression malformed: {sign} compares numbers, not '{wanted}'")

    def holds(text: str) -> bool:
        """Return True if an element's text satisfies the expression's comparison."""
        if sign in _ORDERS:
            return bool(_NUMBER.fullmatch(text) and _ORDERS[sign](float(text), float(wanted)))
        return (text == wanted) == (sign == "=")

    return lambda root: any(
        holds((element.text or "").strip()) for element in _elements(root, path)
    )


def _edit(root: Element, xpath: str, value: str | None, *, append: bool) -> None:
    """Set the elements of ``root`` that ``xpath`` selects to ``value``, or for None delete them.

    With ``append``, the path's last element is created instead of selected.
    """
    if append:
        parent, _, name = xpath.rpartition("/")
        if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name):
            raise click.UsageError("With --append, the XPath must end in the name of an element")
        selected = [etree.SubElement(node, name.upper()) for node in _elements(root, parent or ".")]
    else:
        selected = _elements(root, xpath)
    for element in selected:
        if (above := element.getparent()) is None:
            raise click.UsageError("The XPath must select elements inside the object")
        if value is None:
            above.remove(element)
        else:
            element[:] = []
            try:
                element.text = value
            except ValueError:
                raise click.UsageError("The value has a character that XML cannot hold") from None


@onedb.command("show-body")
@argument("kind", metavar="object")
@click.option("-i", "--id", "oid", type=live.ID, metavar="ID", required=True, help="The object")
@live.endpoint_option
def show_body(kind: str, oid: int, endpoint: str | None) -> None:
    """Show the stored XML of an object, such as a vm, host, vnet, image or user.

    The zone must be running. Lists that are stored as rows, such as leases, are not part of it.
    """
    echo(_shown(_one(live.connect(endpoint), kind, oid)))


@onedb.command("change-body")
@argument("kind", metavar="object")
@argument("path", metavar="xpath")
@argument("value", required=False)
@click.option("-i", "--id", "oid", type=live.ID, metavar="ID", help="Only this object")
@click.option(
    "-x", "--xpath", metavar="XPATH", help="Only where it matches: TEMPLATE[count(NIC)>1]"
)
@click.option("-e", "--expr", metavar="EXPR", help="Only where it holds: UNAME=alice, or STATE>3")
@click.option("--dry", is_flag=True, help="Print the changed objects, and store nothing")
@click.option("-d", "--delete", is_flag=True, help="Delete the selected elements")
@click.option("-a", "--append", is_flag=True, help="Add the last element of the path")
@live.endpoint_option
def change_body(  # noqa: PLR0917 - an option each
    kind: str,
    path: str,
    value: str | None,
    oid: int | None,
    xpath: str | None,
    expr: str | None,
    endpoint: str | None,
    *,
    dry: bool,
    delete: bool,
    append: bool,
) -> None:
    """Change elements in the stored XML of objects, such as a vm, host, vnet, image or user.

    Without --id, --xpath or --expr, it changes all objects of the type. Quotas, capacity and
    leases do not follow: run "onedb fsck" afterwards. The zone must be running.

    Example: onedb change-body vm --expr UNAME=alice /VM/TEMPLATE/DISK/CACHE --delete
    """
    if delete == (value is not None) or (delete and append):
        raise click.UsageError("Give either a value or --delete")
    client = live.connect(endpoint)
    progress = live.Progress()
    changed = 0
    filters = _filter(xpath, None), _filter(None, expr)

    def change(number: int, body: str) -> bool:
        """Edit and store one object if it passes the filters. Return True if that changes it.

        This retries after a concurrent change. With ``--dry``, the new body is only printed.
        """
        for _ in range(ATTEMPTS_MAX):
            old = _parse(body, f"The body of {kind} {number}")
            _edit(new := deepcopy(old), path, value, append=append)
            if not all(is_chosen(old) for is_chosen in filters) or _same(old, new):
                return False
            if dry:
                echo(_text(new, is_pretty=True))
            if dry or _replace(client, kind, number, body, new):
                return True
            body = _one(client, kind, number)
        raise click.ClickException(f"{kind} {number} changes all the time. Try again")

    chosen = _stored(client, kind, None) if oid is None else [(oid, _one(client, kind, oid))]
    try:
        for done, (number, body) in enumerate(chosen):
            changed += change(number, body)
            progress("objects", done)
    finally:
        echo(f"{changed} objects {'would change' if dry else 'changed'}.", err=True)


def _same(one: Element, other: Element) -> bool:
    """Return True if two elements have the same canonical XML."""
    return etree.tostring(one, method="c14n") == etree.tostring(other, method="c14n")


@onedb.command("update-body")
@argument("kind", metavar="object")
@click.option("-i", "--id", "oid", type=live.ID, metavar="ID", required=True, help="The object")
@click.option(
    "--file",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    metavar="FILE",
    help="The new XML; without it, EDITOR is opened",
)
@live.endpoint_option
def update_body(kind: str, oid: int, file: Path | None, endpoint: str | None) -> None:
    """Replace the stored XML of an object. The zone must be running."""
    old = _one(client := live.connect(endpoint), kind, oid)
    text = textfiles.read_text(file) if file else click.edit(_shown(old), extension=".xml")
    if text is None:
        raise click.ClickException("The editor saved nothing, so nothing was changed")
    if not _replace(client, kind, oid, old, _parse(text, str(file or "The text"))):
        raise click.ClickException(f"Nothing was stored: {kind} {oid} has changed meanwhile")
