"""Parses oned.conf into a ``Config``. Every value is validated, and errors name file and line.

A section is a vector attribute, and a ``label`` names a setting, as in ``RAFT/LIMIT_PURGE``. For a
*lenient* setting, an invalid value only causes a warning. ``Findings`` collects the warnings.

A setting's ``item`` is the dataclass field that declares it. An attribute is *known* once the
reader has met its declaration.
"""

import functools
import re
from collections.abc import Mapping
from dataclasses import Field, dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from oned.base import textfiles
from oned.base.constants import CONFIG_PATH
from oned.base.errors import ConfigError, TemplateError
from oned.config import guards, kinds, login_guards, names, retention
from oned.config.declarations import METADATA, RETAINS, Group, Section, Single
from oned.config.findings import Findings
from oned.config.settings import (
    DEFAULT_ENCRYPTED,
    DEFAULT_RESTRICTED,
    ENCRYPTED_SUFFIX,
    RESTRICTED_SUFFIX,
    ApiTlsSettings,
    Config,
)
from oned.template import Template, Vector
from oned.template.text import repeated_item
from oned.template.types import Type, bare

DEFAULT_PATH = Path(CONFIG_PATH)

_FOR_LOCAL_ZONES = (
    "\nFor the demo or another local zone, name a server instead: -c zone/server-0/oned.conf"
)

MAXIMUM_SIZE = 4 * 2**20
"""In bytes. OpenNebula's own file has about 60 KB."""

_SERVER_ID = re.compile(
    r'^((?:[^#\n"]|"[^"\n]*")*?\bSERVER_ID\s*=\s*)("[^"\n]*"|[^\s,\]]+)',
    re.MULTILINE | re.IGNORECASE,
)

_FREE_TEXT = kinds.Text()
_NAME = kinds.Text(required=True)

_UNNAMED = Path("oned.conf")
_PACKAGED = Path(__file__).with_name("oned.conf")
_DRIVERS = Path(__file__).with_name("drivers.conf")


def default_text(path: Path = DEFAULT_PATH) -> str:
    """Return the commented oned.conf that states the defaults, with its files beside ``path``."""
    text = _PACKAGED.read_text(encoding="utf-8")
    return text.replace(f'"{DEFAULT_PATH.parent}/', f'"{path.absolute().parent}/')


def for_member(text: str) -> str:
    """Return oned.conf with SERVER_ID set to AUTO, for a server that joins the zone."""
    return _SERVER_ID.sub(r'\1"AUTO"', text)


@functools.cache
def driver_defaults() -> Template:
    """Return OpenNebula's defaults for settings that clients read, but this server does not use."""
    return Template.parse(_DRIVERS.read_text(encoding="utf-8"))


def load_config(path: Path, environ: Mapping[str, str] | None = None) -> Config:
    """Read and check oned.conf.

    Args:
        path: the file.
        environ: with ``ONE_LOCATION``, the default peer directory is below it.

    Raises:
        ConfigError: with file, line, attribute, the given value and what is allowed.
    """
    try:
        text = textfiles.read_text(path, MAXIMUM_SIZE)
    except FileNotFoundError:
        advice = _FOR_LOCAL_ZONES if path == Path(CONFIG_PATH) else ""
        raise ConfigError(
            f"{path}: no such file; make one with: oned config > {path}{advice}"
        ) from None
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from error
    return parse_config(text, path=path, environ=environ)


def parse_config(
    text: str, *, path: Path = _UNNAMED, environ: Mapping[str, str] | None = None
) -> Config:
    """Parse and validate the text of an oned.conf.

    ``path`` is not read: it is named in messages, and stored in the result. The default files of
    API_TLS are beside it. If ``environ`` has ONE_LOCATION, the default of PEER/DIRECTORY is below
    that directory.

    Raises:
        ConfigError: the syntax or a value is invalid, or settings conflict.
    """
    if text.lstrip().startswith("<"):
        raise ConfigError(f"{path}:1: XML is not read here; write NAME = VALUE lines")
    try:
        attributes = Template.parse(text, literal=True)
    except TemplateError as error:
        raise ConfigError(f"{path}: {error}") from error
    findings = Findings(path)
    repeated_guards = {
        repeated_item(name, key)
        for name, value, _ in attributes
        if isinstance(value, Vector)
        for key in value
        if guards.is_guard(f"{name}/{key}")
    }
    try:
        for note in Template.parse(text).notes:
            if note not in login_guards.OVERRULED_NOTES:
                findings.slip(0, note, is_hazard=note in repeated_guards)
    except TemplateError as error:  # The literal reading has cut something.
        findings.slip(0, str(error).removeprefix("Parse error: "), is_hazard=True)
    reader = _Reader(text, attributes, findings)
    values = reader.read(Config)
    values["vm_operations"] = guards.read_operations(values["vm_operations"], attributes, findings)
    restricted = guards.read_lists(attributes, RESTRICTED_SUFFIX, DEFAULT_RESTRICTED, findings)
    encrypted = guards.read_lists(attributes, ENCRYPTED_SUFFIX, DEFAULT_ENCRYPTED, findings)
    reader.report_unknown_names()
    retention.keep_most(values, attributes, reader.known, findings)
    login_guards.fail_closed(values, attributes, findings)
    slips = findings.messages(findings.slips)
    config = Config(
        **values,
        restricted_attributes=restricted,
        encrypted_attributes=encrypted,
        attributes=attributes,
        slips=slips,
        hazards=findings.messages(findings.hazards),
        warnings=slips + findings.messages(findings.notes),
        path=path,
    )
    _check(config, reader)
    config = replace(config, api_tls=_with_default_files(config, reader))
    location = (environ or {}).get("ONE_LOCATION")
    if location and not reader.given("PEER", "DIRECTORY"):
        peer = replace(config.peer, directory=Path(location) / "etc" / "peers")
        config = replace(config, peer=peer)
    return config


@dataclass
class _Reader:
    """One pass over the attributes of a file."""

    source: str
    attributes: Template
    findings: Findings
    known: set[str] = field(default_factory=lambda: set(guards.LIST_NAMES))
    items: dict[str, str] = field(default_factory=dict)
    """The names of items, each with the first section that has it."""

    def read(self, settings: type[Any]) -> dict[str, Any]:
        """Return the constructor arguments that the file provides for the dataclass ``settings``.

        Warnings are recorded, and the class's attribute names are marked as known.
        """
        values: dict[str, Any] = {}
        for item in fields(settings):
            match item.metadata.get(METADATA):
                case Single() as single:
                    self._read_single(single, item, values)
                case Section() as section:
                    self._read_section(section, item.name, values)
                case Group(group):
                    values[item.name] = group(**self.read(group))
                case _:
                    pass
        return values

    def _read_single(self, single: Single, item: Field[Any], values: dict[str, Any]) -> None:
        """Mark a plain attribute as known and, if the file sets it, parse it into ``values``."""
        self.known.add(single.name)
        if single.name not in self.attributes:
            return
        self._note_repetition(single.name)
        attribute = self.attributes.attributes(single.name)[0]
        if isinstance(attribute.value, Vector):
            self._refuse(item, attribute.line, single.name, "[ … ]", "a plain value")
            return
        values[item.name] = self._value(item, single.name, attribute.value, attribute.line)

    def _read_section(self, section: Section, name: str, values: dict[str, Any]) -> None:
        """Mark a section as known and, if the file has it, parse it into ``values[name]``.

        Warn about unknown items, and raise ``ConfigError`` if a required one is missing.
        """
        items = {item.metadata[METADATA].name: item for item in fields(section.settings)}
        self.known.add(section.name)
        self.items = dict.fromkeys(items, section.name) | self.items
        if section.name not in self.attributes:
            return
        self._note_repetition(section.name)
        attribute = self.attributes.attributes(section.name)[0]
        vector = attribute.value
        if not isinstance(vector, Vector):
            # A section is lenient only if all of its items are.
            strictest = min(items.values(), key=lambda it: it.metadata[METADATA].lenient)
            self._refuse(strictest, attribute.line, section.name, vector, "[ NAME = VALUE, … ]")
            return
        inner: dict[str, Any] = {}
        for key, item in items.items():
            label = f"{section.name}/{key}"
            if key in vector:
                line = vector.line(key) or attribute.line
                inner[item.name] = self._value(item, label, vector[key], line)
            elif key in section.required:
                raise ConfigError(f"{self.findings.path}:{attribute.line}: {label} must be given")
        for key in vector:
            if key not in items:
                meant = names.closest(key, items) or f"one of {', '.join(items)}"
                self._report_unknown(vector.line(key), f"{section.name}/{key}", meant)
        values[name] = section.settings(**inner)

    def _value(self, item: Field[Any], label: str, text: str, line: int) -> Any:
        """Parse ``text`` as the value of the setting ``item``, and return that value.

        If the text is invalid, the first of these cases applies:

        - The setting's type has a fallback for that text: warn, and return the fallback.
        - The setting is not lenient: raise ``ConfigError``.
        - It is a retention setting: warn, and return the value that keeps the most data.
        - Otherwise: warn, and return the default.
        """
        kind = item.metadata[METADATA].kind
        meant = self._as_meant(item, label, text, line)
        try:
            value = kind.parse(meant)
        except ValueError as error:
            if isinstance(kind, Type) and (fallback := kind.fallback(meant)):
                self.findings.slip(line, f'{label} = "{text}": should be {error}')
                return fallback
            self._refuse(item, line, label, text, str(error))
            return item.metadata.get(RETAINS, item.default)
        if label in names.WITHOUT_EFFECT and value != item.default:
            self.findings.note(line, f"{label} has no effect on this server")
        return value

    def _refuse(self, item: Field[Any], line: int, label: str, text: str, allowed: str) -> None:
        """Raise ``ConfigError`` for an invalid value, or only warn if the setting is lenient."""
        if not item.metadata[METADATA].lenient:
            raise self.findings.error(line, label, text, allowed) from None
        safest = item.metadata.get(RETAINS)
        outcome = "the default applies" if safest is None else retention.outcome(item, safest)
        warning = f'{label} = "{text}": must be {allowed}'
        if label not in login_guards.LABELS:  # That module reports what applies.
            warning += f"; {outcome}"
        self.findings.slip(line, warning, is_hazard=safest is not None or guards.is_guard(label))

    def _as_meant(self, item: Field[Any], label: str, text: str, line: int) -> str:
        """Return a setting's ``text`` without stray quotes and spaces, and warn about likely
        mistakes.

        Secrets are returned unchanged, and so are absolute paths and free text in double quotes,
        because a working setup may depend on those characters.
        """
        kind = item.metadata[METADATA].kind
        stripped = bare(text)
        if stripped == text:
            return text
        if '"{}"'.format(text.replace('"', '\\"')) not in self.source:
            is_secret = not item.repr
            outcome = "count as part of the value" if is_secret else "are ignored"
            self.findings.slip(
                line,
                f"{label} has single or typographic quotes, which {outcome};"
                ' use straight double quotes (")',
                is_hazard=is_secret,
            )
            return text if is_secret or (kind == _NAME and not stripped) else stripped
        if kind == _FREE_TEXT:
            return text
        if kind == _NAME or text.startswith("/"):
            self.findings.slip(line, f'{label} = "{text}" has stray spaces or quotes; remove them')
            return text if text.startswith("/") else stripped or text
        return stripped

    def line(self, section: str, name: str) -> int:
        """Return the line number of a section's item or, if it is absent, of the section."""
        vector = self.attributes.vector(section)
        return (vector.line(name) if vector else 0) or self.attributes.line(section)

    def given(self, section: str, name: str) -> bool:
        """Whether the file sets this item of a section."""
        return name in (self.attributes.vector(section) or ())

    def _note_repetition(self, name: str) -> None:
        """Record a warning if the file sets an attribute more than once."""
        occurrences = self.attributes.attributes(name)
        if len(occurrences) > 1:
            lines = ", ".join(str(attribute.line) for attribute in occurrences)
            text = f"{name} is given on lines {lines}"
            if name not in login_guards.LABELS:
                text += "; the first counts"
            if any(attribute.value != occurrences[0].value for attribute in occurrences):
                self.findings.slip(occurrences[1].line, text, is_hazard=guards.is_guard(name))
            else:
                self.findings.note(occurrences[1].line, text)

    def _report_unknown(self, line: int, label: str, meant: str | None) -> None:
        """Record a warning that this server does not use the setting ``label``.

        The warning asks "did you mean ``meant``?", unless ``meant`` is None or ``label`` is a valid
        setting of OpenNebula.
        """
        text = f"{label} is not used by this server; it is kept"
        if meant is None or label in names.UNUSED:
            self.findings.note(line, text)
        else:
            section = "".join(label.rpartition("/")[:2])
            is_hazard = guards.is_guard(label) or guards.is_guard(section + meant)
            self.findings.slip(line, f"{text}; did you mean {meant}?", is_hazard=is_hazard)

    def report_unknown_names(self) -> None:
        """Record a warning for each top-level attribute that no settings class declares.

        Call this after ``read``, which collects the declared names.
        """
        for name in self.attributes.names():
            if name not in self.known:
                self._report_unknown(self.attributes.line(name), name, self._meant_by(name))

    def _meant_by(self, name: str) -> str | None:
        """Return a "did you mean" suggestion for an unknown attribute, or None."""
        if name in self.items:
            return f"{self.items[name]} = [ {name} = … ]"
        if name.endswith((RESTRICTED_SUFFIX, ENCRYPTED_SUFFIX)):
            return f"the list of one of {', '.join(guards.RESOURCES)}"
        return names.closest(name, self.known)


def _with_default_files(config: Config, reader: _Reader) -> ApiTlsSettings:
    """Return API_TLS with the files that it does not name in ``tls/`` beside oned.conf.

    A certificate that is named without a CA is verified with the system's CAs.
    """
    folder = (DEFAULT_PATH if config.path is _UNNAMED else config.path).absolute().with_name("tls")
    defaults: dict[str, tuple[str, Any]] = {
        "CERTIFICATE": ("certificate", folder / "tls.crt"),
        "KEY": ("key", folder / "tls.key"),
        "CA": ("authority", None if config.names_api_certificate else folder / "ca.crt"),
    }
    missing = dict(pair for item, pair in defaults.items() if not reader.given("API_TLS", item))
    return replace(config.api_tls, **missing)


def _check(config: Config, reader: _Reader) -> None:
    """Raise ``ConfigError`` if settings conflict."""
    raft = config.raft
    if raft.broadcast_timeout_ms >= raft.election_timeout_ms:
        raise reader.findings.error(
            reader.line("RAFT", "BROADCAST_TIMEOUT_MS"),
            "RAFT/BROADCAST_TIMEOUT_MS",
            str(raft.broadcast_timeout_ms),
            f"less than RAFT/ELECTION_TIMEOUT_MS, which is {raft.election_timeout_ms}",
        )
    federation = config.federation
    if federation.mode == "STANDALONE" and federation.zone_id != 0:
        raise reader.findings.error(
            reader.line("FEDERATION", "ZONE_ID"),
            "FEDERATION/ZONE_ID",
            str(federation.zone_id),
            "0 when FEDERATION/MODE is STANDALONE",
        )
    _check_ports(config, reader)


def _check_ports(config: Config, reader: _Reader) -> None:
    """Raise ``ConfigError`` if two of the API, peer, admin, federation and shared ports clash.

    The federation port counts only if the file sets it.
    """
    taken = {config.port: "PORT"}
    sections = [("PEER", config.peer.port), ("ADMIN", config.admin.port)]
    if reader.given("FEDERATION", "PORT"):  # A lone zone may use its default for another port.
        sections.append(("FEDERATION", config.federation.port))
    for section, port in sections:
        if port in taken:
            line = reader.line(section, "PORT") or reader.attributes.line("PORT")
            raise reader.findings.error(line, f"{section}/PORT", str(port), f"unlike {taken[port]}")
        taken[port] = f"{section}/PORT"
    shared = config.shared_port
    if shared in taken:
        line = reader.attributes.line("SHARED_PORT")
        raise reader.findings.error(line, "SHARED_PORT", str(shared), f"unlike {taken[shared]}")
