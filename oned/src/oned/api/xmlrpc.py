"""Parses XML-RPC calls and writes responses, in OpenNebula's dialect. No I/O.

Any input yields either a ``MethodCall`` or a ``Fault``. Parsing stays cheap, because document types
(and so entities) are rejected, and depth, parameters and strings are limited. The server limits the
size of the body.

A *multicall* (``system.multicall``) carries several calls in one request.
"""

import re
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any

from lxml import etree
from msgspec import Struct

from oned.api import simple_calls
from oned.model.calls.registry import MULTICALL
from oned.model.calls.values import Answer, Fault, FaultCode, Int64, Unsupported, Value
from oned.template.markup import has_more_tags


@dataclass(frozen=True, slots=True)
class Limits:
    """Bounds on one body.

    Attributes:
        parameters: number of parameters; ``one.*`` methods have at most 10.
        items: elements of an array, which in OpenNebula is a list of group ids.
        string: characters of one string; templates and sessions.
        name: characters of a method's name.
        tags: number of XML tags, which bounds the tree. A call with the most parameters and one
            full array needs half as many.
        calls: in one ``system.multicall``.
    """

    parameters: int = 64
    items: int = 1024
    string: int = 8 * 2**20
    name: int = 128
    tags: int = 10_000
    calls: int = 256


LIMITS = Limits()


class MethodCall(Struct, frozen=True):
    """A parsed call. For a multicall, ``calls`` has each item as a request body, or its fault."""

    name: str
    parameters: tuple[Value, ...]
    calls: tuple[bytes | Fault, ...] = ()


PIECE = 128 * 1024
"""Bytes or characters of a long call or answer that are handled at a time: about a millisecond."""

_START_PIECE = 1024
_OPTIONS: dict[str, Any] = {
    "resolve_entities": False,
    "no_network": True,
    "load_dtd": False,
    "huge_tree": False,
    "remove_comments": True,
    "remove_pis": True,
    "collect_ids": False,
    "encoding": "utf-8",
}
_PARSER = etree.XMLParser(**_OPTIONS)
_DOCTYPE = re.compile(rb"(?:\s|\xef\xbb\xbf|<\?.*?\?>|<!--.*?-->)*+<!DOCTYPE", re.DOTALL)
_INTEGER = re.compile(r"[+-]?[0-9]{1,19}", re.ASCII)
_BLANK = " \t\r\n"
_RANGE = {4: 1 << 31, 8: 1 << 63}


def parse_call(body: bytes, limits: Limits = LIMITS) -> MethodCall:
    """Parse a request body, and return the method's name and parameters.

    Raises:
        Fault: the body is malformed (PARSE), has an invalid value (TYPE), or exceeds ``limits``
            (LIMIT).
    """
    if limits is LIMITS and (simple := simple_calls.read(body, limits.parameters)):
        if simple[0] != MULTICALL:
            return MethodCall(*simple)
    _check(body, limits)
    try:
        root = etree.fromstring(body, _PARSER)
    except _NOT_XML as error:
        raise _fault(error) from None
    return _call(root, limits)


def parse_in_pieces(body: bytes, limits: Limits = LIMITS) -> Generator[None, None, MethodCall]:
    """Parse a long request body, yielding after every ``PIECE`` bytes so that other work can run.

    The generator's return value is the parsed call.

    Raises:
        Fault: the body is malformed, has an invalid value, or exceeds ``limits``.
    """
    _check(body, limits)
    parser = etree.XMLParser(**_OPTIONS)
    try:
        for start in range(0, len(body), PIECE):
            parser.feed(body[start : start + PIECE])
            yield
        root = parser.close()
    except _NOT_XML as error:
        raise _fault(error) from None
    return _call(root, limits)


def parse_start(start: bytes, limits: Limits = LIMITS) -> MethodCall:
    """Parse the method name and the session from the first bytes of a call.

    The session of a multicall is that of its first call.

    Raises:
        Fault: the bytes are not a call, or the session is incomplete.
    """
    _check(start, limits)
    name = None
    for element in _first_elements(start):
        if element.tag == "methodName":
            name = _text(element).strip(_BLANK)[: limits.name]
        elif element.tag == "value":
            if name == MULTICALL and element.getparent().tag == "data":
                return MethodCall(name, (_value(element, limits),))
        elif name is not None and len(element) == 1:
            return MethodCall(name, (_value(element[0], limits),))
        else:
            break
    raise Fault(
        FaultCode.LIMIT,
        f"The session, parameter 0, must stand in the first {len(start)} bytes of a long call",
    )


def _first_elements(start: bytes) -> Iterator[Any]:
    """Yield each complete ``methodName``, ``param`` and ``value`` element in a call's first bytes.

    Raises ``Fault`` on invalid XML. The input is parsed lazily, because a pull parser is a
    reference cycle, and keeps its input until the next garbage collection.
    """
    parser = etree.XMLPullParser(("end",), tag=("methodName", "param", "value"), **_OPTIONS)
    for at in range(0, len(start), _START_PIECE):
        try:
            parser.feed(start[at : at + _START_PIECE])
        except _NOT_XML as error:
            raise _fault(error) from None
        for _, element in parser.read_events():
            yield element


_NOT_XML = (etree.XMLSyntaxError, ValueError, LookupError)


def _fault(error: Exception) -> Fault:
    """Translate a parser error into a fault."""
    if not isinstance(error, etree.XMLSyntaxError):
        return Fault(FaultCode.PARSE, "Call is not valid XML")
    if getattr(error, "code", 0) == etree.ErrorTypes.ERR_RESOURCE_LIMIT:
        return Fault(FaultCode.LIMIT, "XML exceeds the limits on depth or text")
    return Fault(FaultCode.PARSE, f"Call is not valid XML: {error.msg}")


def _check(body: bytes, limits: Limits) -> None:
    """Raise ``Fault`` if the body has a document type or too many tags, without parsing it."""
    if b"<!DOCTYPE" in body and _DOCTYPE.match(body):
        raise Fault(FaultCode.PARSE, "A document type is not allowed")
    if has_more_tags(body, limits.tags):
        raise Fault(FaultCode.LIMIT, f"A call has {limits.tags} XML tags at most")


def _call(root: etree._Element, limits: Limits) -> MethodCall:
    """Convert a parsed ``methodCall`` element. Raise ``Fault`` if it is invalid or too large."""
    if root.getroottree().docinfo.internalDTD is not None:
        raise Fault(FaultCode.PARSE, "A document type is not allowed")
    if root.tag != "methodCall":
        raise Fault(FaultCode.PARSE, "The root element must be methodCall")
    children = list(islice(root, 3))  # one too many is enough to refuse it
    if not children or children[0].tag != "methodName":
        raise Fault(FaultCode.PARSE, "methodCall must begin with methodName")
    name = _text(children[0]).strip(_BLANK)
    if len(name) > limits.name:
        raise Fault(FaultCode.LIMIT, f"A method's name has {limits.name} characters at most")
    if len(children) == 1 and name != MULTICALL:
        return MethodCall(name, ())
    if [child.tag for child in children[1:]] != ["params"]:
        raise Fault(FaultCode.PARSE, "methodCall holds methodName and params, nothing else")
    if name == MULTICALL:
        return MethodCall(name, (), _calls(children[1], limits))
    return MethodCall(name, _parameters(children[1], limits))


def _calls(parameters: etree._Element, limits: Limits) -> tuple[bytes | Fault, ...]:
    """Return each item of a multicall as a request body, or as a fault if it is malformed.

    Raises:
        Fault: the parameters are not a single array, or it has too many calls.
    """
    data = parameters.find("param/value/array/data")
    if data is None or len(parameters) != 1:
        raise Fault(FaultCode.TYPE, f"{MULTICALL} takes one array of calls")
    if len(data) > limits.calls:
        raise Fault(FaultCode.LIMIT, f"{MULTICALL} takes {limits.calls} calls at most")
    return tuple(map(_single_call, data))


def _single_call(item: etree._Element) -> bytes | Fault:
    """Return one item of a multicall as a request body, or a fault if it is malformed."""
    members = {
        member.findtext("name"): member.find("value") for member in item.iterfind("struct/member")
    }
    method = members.get("methodName")
    parameters = members.get("params")
    data = None if parameters is None else parameters.find("array/data")
    if method is None or data is None:
        return Fault(FaultCode.TYPE, "A call is a struct with methodName and the array params")
    name = method.findtext("string", method.text or "")
    values = (etree.tostring(element, encoding="utf-8", with_tail=False) for element in data)
    return b"<methodCall><methodName>%b</methodName><params>%b</params></methodCall>" % (
        _escape(name).encode(),
        b"".join([b"<param>%b</param>" % value for value in values]),
    )


def _parameters(element: etree._Element, limits: Limits) -> tuple[Value, ...]:
    """Decode the values of a ``params`` element. Raise ``Fault`` if invalid or too many."""
    if len(element) > limits.parameters:
        raise Fault(FaultCode.LIMIT, f"A call has {limits.parameters} parameters at most")
    values = []
    for param in element:
        if param.tag != "param" or len(param) != 1 or (value := param[0]).tag != "value":
            raise Fault(FaultCode.PARSE, "params holds param elements with one value each")
        values.append(_value(value, limits))
    return tuple(values)


def _value(element: etree._Element, limits: Limits, *, nested: bool = False) -> Value:
    """Decode a ``value`` element, or raise ``Fault`` if it is invalid or of an unknown type.

    XML-RPC types that the API does not use become ``Unsupported``, and so does an array that is
    ``nested`` in another.
    """
    if not len(element):
        return _string(element, limits)
    if len(element) > 1 or (element.text or "").strip(_BLANK):
        raise Fault(FaultCode.PARSE, "A value holds one typed element or text")
    typed = element[0]
    match typed.tag:
        case "string":
            return _string(typed, limits)
        case "i4" | "int":
            return _integer(typed, 4)
        case "i8":
            return Int64(_integer(typed, 8))
        case "boolean":
            text = _text(typed)
            if text not in ("0", "1"):
                raise Fault(FaultCode.TYPE, "A boolean is 0 or 1")
            return text == "1"
        case "array" if not nested:
            return _array(typed, limits)
        case "array" | "double" | "dateTime.iso8601" | "base64" | "struct" | "nil":
            return Unsupported(str(typed.tag))
        case _:
            raise Fault(FaultCode.PARSE, "A value has an unknown type")


def _array(element: etree._Element, limits: Limits) -> tuple[Value, ...]:
    """Decode the items of an ``array`` element. Raise ``Fault`` if invalid or too many."""
    if len(element) != 1 or element[0].tag != "data":
        raise Fault(FaultCode.PARSE, "An array holds one data element")
    data = element[0]
    if len(data) > limits.items:
        raise Fault(FaultCode.LIMIT, f"An array has {limits.items} items at most")
    values = []
    for item in data:
        if item.tag != "value":
            raise Fault(FaultCode.PARSE, "An array's data holds values")
        values.append(_value(item, limits, nested=True))
    return tuple(values)


def _text(element: etree._Element) -> str:
    """Return an element's text. Raise ``Fault`` if it has child elements."""
    if len(element):
        raise Fault(FaultCode.PARSE, f"{element.tag} holds text only")
    return element.text or ""


def _string(element: etree._Element, limits: Limits) -> str:
    """Return an element's text. Raise ``Fault`` if it is too long or has child elements."""
    text = _text(element)
    if len(text) > limits.string:
        raise Fault(FaultCode.LIMIT, f"A string has {limits.string} characters at most")
    return text


def _integer(element: etree._Element, size: int) -> int:
    """Parse an element's text as a signed integer of ``size`` bytes, or raise ``Fault``."""
    text = _text(element)
    if not _INTEGER.fullmatch(text):
        raise Fault(FaultCode.TYPE, f"An {element.tag} is a decimal number")
    number = int(text)
    if not -_RANGE[size] <= number < _RANGE[size]:
        raise Fault(FaultCode.TYPE, f"An {element.tag} has {size * 8} bits")
    return number


_HEAD = '<?xml version="1.0" encoding="UTF-8"?>\r\n<methodResponse>'
_PARAM = f"{_HEAD}<params><param>"
_PARAM_END = "</param></params></methodResponse>\r\n"
_ARRAY = "<value><array><data>"
_ARRAY_END = "</data></array></value>"
_SUCCESS = f"{_PARAM}{_ARRAY}<value><boolean>1</boolean></value>"
_SUCCESS_END = f"<value><i4>0</i4></value>{_ARRAY_END}{_PARAM_END}"

RESULTS_START, RESULTS_END = f"{_PARAM}{_ARRAY}".encode(), f"{_ARRAY_END}{_PARAM_END}".encode()
"""The bytes before and after the results of a multicall."""


def _escape(text: str) -> str:
    """Escape text for XML, preserving carriage returns."""
    text = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return text.replace("\r", "&#13;") if "\r" in text else text


def _write(value: Answer) -> str:
    """Encode a string, boolean, integer or sequence as an XML-RPC ``value`` element."""
    if isinstance(value, str):
        return f"<value><string>{_escape(value)}</string></value>"
    if isinstance(value, bool):
        return f"<value><boolean>{value:d}</boolean></value>"
    if isinstance(value, Int64):
        return f"<value><i8>{value}</i8></value>"
    if isinstance(value, int):
        return f"<value><i4>{value}</i4></value>"
    return "".join((_ARRAY, *[_write(item) for item in value], _ARRAY_END))


def write_success(value: Answer) -> bytes:
    """Encode a response with OpenNebula's result array for a success: ``[True, value, 0]``."""
    return "".join((_SUCCESS, _write(value), _SUCCESS_END)).encode()


def write_success_in_pieces(text: Iterable[str]) -> Generator[bytes]:
    """Yield, in pieces, an encoded success response whose value is the joined parts of ``text``."""
    yield f"{_SUCCESS}<value><string>".encode()
    for part in text:
        for start in range(0, len(part) or 1, PIECE):  # The sender pauses after an empty one too.
            # As ``_escape`` does, but bytes are faster.
            piece = part[start : start + PIECE].encode().replace(b"&", b"&amp;")
            yield piece.replace(b"<", b"&lt;").replace(b">", b"&gt;").replace(b"\r", b"&#13;")
    yield f"</string></value>{_SUCCESS_END}".encode()


def write_failure(text: str, code: int, object_id: int = -1) -> bytes:
    """Encode a failure as OpenNebula's result array."""
    return write_answer((False, text, code, object_id, Int64(-1)))


def fails_with(response: bytes, code: int) -> bool:
    """Return True if ``write_failure`` has encoded ``response`` with ``code`` and no object."""
    return response.endswith(write_failure("@", code).partition(b"@")[2])


def write_answer(value: Answer) -> bytes:
    """Encode a response that holds only ``value``, without OpenNebula's result array around it."""
    return "".join((_PARAM, _write(value), _PARAM_END)).encode()


def write_fault(fault: Fault) -> bytes:
    """Encode an XML-RPC fault response."""
    return (
        f"{_HEAD}<fault><value><struct>"
        f"<member><name>faultCode</name><value><int>{fault.code:d}</int></value></member>"
        f"<member><name>faultString</name><value><string>{_escape(fault.text)}</string></value>"
        "</member></struct></value></fault></methodResponse>\r\n"
    ).encode()


def result(response: bytes) -> Iterator[bytes]:
    """Convert a complete response into an item of a multicall's result array, in pieces."""
    if response.startswith(fault := f"{_HEAD}<fault>".encode()):
        return iter([response[len(fault) : response.rindex(b"</fault>")]])
    return long_result(_pieces(response))


def _pieces(response: bytes) -> Iterator[bytes]:
    """Split a response into pieces of at most ``PIECE`` bytes, the last being its closing tags."""
    end = len(response) - len(_PARAM_END)
    yield from (response[at : min(at + PIECE, end)] for at in range(0, end, PIECE))
    yield response[end:]


def long_result(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Convert the pieces of a response into those of an item of a multicall's result array.

    The response must not be a fault, and its first and last pieces must contain its outer tags,
    which are replaced by an array's.
    """
    last = _ARRAY.encode() + next(pieces).removeprefix(_PARAM.encode())
    for piece in pieces:
        yield last
        last = piece
    yield last.removesuffix(_PARAM_END.encode()) + _ARRAY_END.encode()
