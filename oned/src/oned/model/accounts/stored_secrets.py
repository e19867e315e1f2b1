"""Finds the credentials in a row, so that they can be encrypted one by one.

Only the secret values are replaced. So XML and JSON stay valid, SQL can still search them, and a
lost key costs nothing but those values. ``at_rest`` explains the markers that replace them.

Most functions take a text and a function ``hide``. They return the text with each credential
replaced by ``hide(credential)``.
"""

import base64
import json
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial

import msgspec

from oned.model.accounts import passwords, services, users
from oned.model.accounts.second_factors import SUNSTONE_SECRETS
from oned.model.pools import markup, xml
from oned.model.pools.objects import MODELS
from oned.model.pools.paths import BodyPath
from oned.model.tables import at_rest
from oned.model.tables.entry import Row, Value
from oned.model.tables.table import DECLARED
from oned.template.user_inputs import UserInput

type Hide = Callable[[str], str]
type _Rule = Callable[[str, Hide], str]

MATCHES_MAX = 4096
"""The most passwords that are looked for in one free text, such as a service's description."""

ANSWERS_MAX = 64
"""The most answers to password inputs that are looked for in the other items of a context."""

_IDENTITY_DRIVERS = frozenset({users.LDAP_DRIVER, users.OIDC_DRIVER, "saml", "ssh", "x509"})
"""Their PASSWORD is a public name or key, which must survive the loss of ``one_key``."""
_DRIVER = BodyPath(None, "AUTH_DRIVER")
_PASSWORD = BodyPath(None, "PASSWORD")
_USER_ATTRIBUTES = ("TOKEN_PASSWORD", "SSH_PRIVATE_KEY", "SSH_PASSPHRASE", *SUNSTONE_SECRETS)
_USER_SECRETS = (
    BodyPath(None, "LOGIN_TOKEN/TOKEN"),
    BodyPath(None, "SECOND_FACTOR/SECRET|RECOVERY"),
    BodyPath(None, f"**/{'|'.join(_USER_ATTRIBUTES)}"),
)
_GRAPHICS = BodyPath(None, "**/GRAPHICS")
_CONSOLE_PASSWORD = BodyPath(None, "PASSWD|GENERATED_PASSWD")
_GUEST_PASSWORDS = ("PASSWORD_BASE64", "CRYPTED_PASSWORD", "CRYPTED_PASSWORD_BASE64")
"""Items of a context. Its PASSWORD is an encrypted attribute."""
_GUEST_ELEMENTS = BodyPath(None, f"**/{'|'.join(_GUEST_PASSWORDS)}")
_INPUTS = BodyPath(None, "**/USER_INPUTS")
_CONTEXT = BodyPath(None, "**/CONTEXT")
_DEFAULT_ANSWER = re.compile(r"\A(?:[^|]*+\|){4}(?P<secret>.+)", re.DOTALL)
_DOCUMENT_TEXT = BodyPath(None, "TEMPLATE/BODY")
_APP_TEMPLATES = BodyPath(None, "**/APPTEMPLATE64|VMTEMPLATE64")

_SPELLING = re.compile(r"GRAPHICS\.0\.PASSWD=(?P<secret>[\w.~%+:!-]++)")
"""A console's password as the client wrote it, in a VM's OS/AS_WRITTEN."""
_DOMAIN_PASSWORD = re.compile(
    r"""<graphics\s[^<>]*?\bpasswd=(["'])(?P<secret>(?:(?!\1|\]\]>)[^<])++)(?=\1)"""
)
"""A console's password in libvirt's XML."""
_ENCODED_START = "PFZNPjxJRD"
_ENCODED_VM = re.compile(rf"(?P<secret>{_ENCODED_START}[A-Za-z0-9+/]++=*+)")
"""A VM's XML in base64: a backup's description, or ``$TEMPLATE`` in a context."""
_ASSIGNMENT = re.compile(
    r"""(?:\b|(?<=\\[nt]))PASSWD(?:\\*+")?\s*+(?:=\s*+|:\s*+(?=\\*+"))"""
    r"""(?P<quote>\\{0,7}["'])?+"""
    r"""(?P<secret>(?(quote)(?:(?!(?P=quote)|\]\]>)\\*+.)++|[^\s,\]"\\]++))""",
    re.IGNORECASE,
)
"""PASSWD in a template's text or in JSON, either of which may be inside a JSON string."""
_JSON_STRING = re.compile(r'(?:"(\w++)": ?)?("[^"\\]*+(?:\\.[^"\\]*+)*+(")?)')
"""A string and its key. An unclosed one matches too, or each quote in it would start a search."""
_SHA256 = re.compile(r'"(?P<secret>[0-9a-f]{64})",[0-9-]')
"""The hash of a login token, before its expiry, in the row of a zone that has left a federation."""


def json_string(text: str) -> str:
    """Return ``text`` as a JSON string, with its quotes."""
    try:
        return msgspec.json.encode(text).decode()
    except UnicodeEncodeError:  # a lone surrogate
        return json.dumps(text)


def _whole(text: str, hide: Hide) -> str:
    """Hide all of ``text``, except for the markers in it: reads do not decrypt nested ones."""
    return "".join(
        f"{at_rest.PREFIX}{part}." if position % 2 else part and hide(part)
        for position, part in enumerate(at_rest.MARKER.split(text))
    )


def _matches(pattern: re.Pattern[str], text: str, hide: Hide, rule: _Rule = _whole) -> str:
    """Apply ``rule`` to the group ``secret`` of each match of ``pattern``."""

    def replaced(match: re.Match[str]) -> str:
        start, end = match.span("secret")
        return text[match.start() : start] + rule(text[start:end], hide) + text[end : match.end()]

    return pattern.sub(replaced, text, MATCHES_MAX)


def _elements(path: BodyPath, body: str, hide: Hide, rule: _Rule = _whole) -> str:
    """Apply ``rule`` to the stored text of each childless element at ``path``."""
    texts = filter(None, (xml.text_range(body, span) for span in path.spans(body)))
    return markup.spliced(body, [(start, end, rule(body[start:end], hide)) for start, end in texts])


def _encoded(text: str, hide: Hide) -> str:
    """Hide all of a base64 ``text`` if it encodes a template with a password."""
    try:
        decoded = base64.b64decode(text + "==").decode(errors="replace")
    except ValueError:
        return text
    has_password = _CONSOLE_PASSWORD.may_be_in(decoded) or _ASSIGNMENT.search(decoded)
    has_answer = _INPUTS.may_be_in(decoded) and "password" in decoded.lower()
    return _whole(text, hide) if has_password or has_answer or _names_guests(decoded) else text


def _names_guests(text: str) -> bool:
    """Return True if ``text`` contains the name of a context item with a guest's password."""
    return "PASSWORD" in text and any(name in text for name in _GUEST_PASSWORDS)


def _answers(body: str, hide: Hide) -> str:
    """Hide the answers to USER_INPUTS of type password, their defaults, and copies in contexts."""
    inputs = [range(start, end) for start, _, _, end in _INPUTS.spans(body)][:ANSWERS_MAX]
    names = {
        name
        for vector in (body[place.start : place.stop] for place in inputs)
        for name, start, end in xml.leaf_ranges(vector)
        if UserInput.parse(vector[start:end]).kind.lower() == "password"
    }
    if not names:
        return body
    contexts = [range(start, end) for start, _, _, end in _CONTEXT.spans(body)][:ANSWERS_MAX]
    changes = []
    answers: dict[str, None] = {}
    others = []
    for name, start, end in xml.leaf_ranges(body):
        text = body[start:end]
        if name not in names or text == f"${name}":
            others.append((start, end))
        elif any(start in place for place in inputs):
            changes.append((start, end, _matches(_DEFAULT_ANSWER, text, hide)))
        elif text:
            changes.append((start, end, _whole(text, hide)))
            answers[text] = None
    wanted = list(answers)[:ANSWERS_MAX]
    for start, end in others:
        text = body[start:end]
        if any(start in place for place in contexts) and any(it in text for it in wanted):
            changes.append((start, end, _whole(text, hide)))
    return markup.spliced(body, sorted(changes))


def _user(body: str, hide: Hide) -> str:
    """Hide a user's tokens, factors and keys, and a PASSWORD that is no slow hash or identity."""
    driver = _DRIVER.text(body)
    password = _PASSWORD.text(body)
    is_hashed = passwords.is_slow_hash(password) and driver != "server_cipher"  # There it is a key.
    # A password's digest stays behind when only the user's driver is changed.
    is_identity = driver in _IDENTITY_DRIVERS and not passwords.is_digest(password)
    if not (is_hashed or is_identity):
        body = _elements(_PASSWORD, body, hide)
    for path in _USER_SECRETS:
        body = _elements(path, body, hide)
    return body


def _copies(text: str, hide: Hide) -> str:
    """Hide the consoles' passwords in libvirt's XML, and in VMs that are encoded in base64."""
    if "passwd=" in text:
        text = _matches(_DOMAIN_PASSWORD, text, hide)
    return _matches(_ENCODED_VM, text, hide, _encoded) if _ENCODED_START in text else text


def _consoles(body: str, hide: Hide) -> str:
    """Hide GRAPHICS/PASSWD, the guest's passwords, and their copies in an object's XML."""
    if _names_guests(body):
        body = _elements(_GUEST_ELEMENTS, body, hide)
    if "USER_INPUTS" in body:
        body = _answers(body, hide)
    if "PASSWD" in body:
        vectors = [
            (start, end, _elements(_CONSOLE_PASSWORD, body[start:end], hide))
            for start, _, _, end in _GRAPHICS.spans(body)
        ]
        body = _matches(_SPELLING, markup.spliced(body, vectors), hide)
    return _copies(body, hide)


def _app(body: str, hide: Hide) -> str:
    """Hide a marketplace app's encoded templates, if they have a console's password."""
    return _consoles(_elements(_APP_TEMPLATES, body, hide, _encoded), hide)


def _document(body: str, hide: Hide) -> str:
    """Hide the consoles' passwords in a document, such as one of OneFlow's services."""
    if "passwd" in body.lower():  # The pattern is much slower.
        body = _elements(_DOCUMENT_TEXT, body, hide, partial(_matches, _ASSIGNMENT))
    return _consoles(body, hide)


def _embedded(text: str, hide: Hide) -> str:
    """Hide the credentials in a text that may be the XML of a user, VM or marketplace app."""
    for root, rule in (("USER", _user), ("VM", _consoles), ("MARKETPLACEAPP", _app)):
        if markup.has_root(text, root):
            try:
                return rule(text, hide)
            except ValueError:  # It is a user's text that only begins like an object.
                break
    return _copies(text, hide)


def _json(text: str, hide: Hide, *, opaque: Collection[str] = (), rule: _Rule = _embedded) -> str:
    """Hide a JSON object's strings under the keys ``opaque``, and apply ``rule`` to the others."""

    def replaced(match: re.Match[str]) -> str:
        key, literal, closing_quote = match.groups()
        if not closing_quote:
            return match[0]
        value = json.loads(literal) if "\\" in literal else literal[1:-1]
        new = (_whole if key in opaque else rule)(value, hide)
        return match[0] if new == value else match[0].removesuffix(literal) + json_string(new)

    return _JSON_STRING.sub(replaced, text) if text.startswith("{") else text


def _may_have_console(text: str) -> bool:
    """Return False if a quick search proves that ``text`` has no console's password."""
    return "PASSWD" in text or "passwd=" in text or _ENCODED_VM.search(text) is not None


def _order(text: str, hide: Hide) -> str:
    """Hide the consoles' and guests' passwords in the JSON of an order or an operation."""
    if _may_have_console(text) or _names_guests(text):
        return _json(text, hide, opaque=_GUEST_PASSWORDS, rule=_copies)
    return text


def _shared_admin(text: str, hide: Hide) -> str:
    """Hide the credentials in a hash that is followed by a space and a user's XML."""
    position, space, body = text.partition(" ")
    return position + space + _embedded(body, hide)


_hook = partial(_json, opaque=("arguments", "command", "stdout", "stderr"))
"""A hook gets whole objects and the parameters of calls, and may print them."""

_ATTRIBUTES: Mapping[Value, _Rule] = {
    services.ATTRIBUTE: _whole,
    "ONED_FEDERATION_ADMIN": _shared_admin,
    "ONED_FEDERATION_PARTING": partial(_matches, _SHA256),
}
"""The rules for single rows of ``system_attributes``. The others may be JSON with objects in it."""

_RULES: Mapping[str, Mapping[str, _Rule]] = {
    **{table: {"body": _consoles} for table in at_rest.TABLES},
    "user_pool": {"body": _user},
    "user_codes": {"digest": _whole},
    "federation_log": {"body": partial(_json, opaque=("event",))},
    "vm_spellings": {"stored_xml": _whole, "shown_xml": _whole},
    "operations": {"arguments": _order},
    "open_orders": {"body": _order},
    "marketplaceapp_pool": {"body": _app},
    "document_pool": {"body": _document},
    "hook_queue": {"body": _hook},
    "hook_log": {"job": _hook, "body": _hook},
}
"""The rule for each column that can hold a credential, by table."""


def hidden(table: str, columns: tuple[str, ...], values: Row, hide: Hide) -> Row:
    """Return the ``values`` of these ``columns``, with ``hide`` applied to each credential."""
    rules = _RULES.get(table)
    if table == "system_attributes" and "body" in columns:
        rules = {"body": _ATTRIBUTES.get(values[columns.index("name")], _json)}
    # A spelling is a pair of fragments, of which only one may show that it has a password.
    if not rules or (table == "vm_spellings" and not _may_have_console(str(values))):
        return values
    stored = [
        rules[column](value, hide) if column in rules and isinstance(value, str) else value
        for column, value in zip(columns, values, strict=True)
    ]
    return tuple(stored)


def _without_secrets(table: str, row: Row) -> Row:
    """Return a complete row of ``table`` without its credentials in clear text."""
    layout = DECLARED.get(table) or next(
        model.KIND.rows for model in MODELS.values() if model.KIND.table == table
    )
    return hidden(table, layout.columns, row, lambda _secret: "")


def has_secrets(table: str, row: Row) -> bool:
    """Return True if a complete row of ``table`` has a credential in clear text."""
    return _without_secrets(table, row) != row


def comparable(table: str, columns: tuple[str, ...], rows: Iterable[Row]) -> list[Row]:
    """Return rows without their credentials, so that their stored and decrypted forms are equal."""
    return [
        tuple(
            at_rest.MARKER_OR_QUOTED.sub("", value) if isinstance(value, str) else value
            for value in hidden(table, columns, row, lambda _secret: "")
        )
        for row in rows
    ]
