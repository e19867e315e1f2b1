"""Translates oned's settings into the rules by which the operator validates ``spec.config``.

The rules accept only spellings that every supported oned reads, since a zone may run an older one.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import fields
from typing import Any

from oned.config import declarations, guards, kinds, names, settings
from oned.template import types
from oned.template.ranks import RANK
from onezone_operator.models.config_rules import Rule, find_owner
from tools import commands

PATH = commands.ROOT / "operator" / "src" / "onezone_operator" / "models" / "config_rules.json"

_RIGHT = "(USE|MANAGE|ADMIN|CREATE)"
_FIXED: dict[kinds.Kind, Rule] = {
    types.BOOLEAN: Rule(expected="YES or NO", pattern="(?i)YES|NO", is_boolean=True),
    kinds.YES_NO_OR_EMPTY: Rule(
        expected="YES, NO or empty", pattern="(?i)YES|NO|", is_boolean=True
    ),
    kinds.RIGHTS: Rule(
        expected="rights such as USE+MANAGE, or - for none", pattern=rf"|-|{_RIGHT}(\+{_RIGHT})*"
    ),
    kinds.Umask(): Rule(expected='three octal digits, such as "177"', pattern="[0-7]{1,3}"),
    kinds.Directory(): Rule(expected="an absolute path", pattern="/(.*[^ ])?", is_path=True),
    kinds.OptionalPath(): Rule(
        expected="an absolute path, or empty", pattern="|/(.*[^ ])?", is_path=True
    ),
    kinds.PortRanges(): Rule(
        expected='ports and ranges, such as "6800, 6810:6820"',
        pattern=r"(\d{1,5}((:|, *)\d{1,5}){0,1023})?",
        bounds=(0, kinds.PORT.most + 1),
        is_ranges=True,
    ),
    types.Number(): Rule(expected='a number, such as "0.5"', pattern=r"\d{1,9}(\.\d{1,12})?"),
    kinds.OptionalNumber(): Rule(
        expected='a number, such as "0.5"', pattern=r"(\d{1,9}(\.\d{1,12})?)?"
    ),
    kinds.Text(): Rule(),
    RANK: Rule(  # A pattern cannot check that the parentheses match.
        expected="arithmetic such as FREE_CPU - RUNNING_VMS",
        pattern=r"\s*|{0}([-+*/]{0})*".format(
            r'[-(\s]*("[^"]+"|[A-Za-z_]\w*|[0-9]{1,20}(\.[0-9]{0,20})?|\.[0-9]{1,20})[)\s]*'
        ),
    ),
    kinds.Text(required=True): Rule(
        expected="a name without surrounding spaces or quotes", pattern=r"[\w/:](.*[^ ])?"
    ),
}


def render_rules() -> str:
    """The file's text, with one attribute per line."""
    rules = dict((*_declared(settings.Config), *_lists()))
    operation = f"({'|'.join(guards.OPERATIONS)})"
    for name in settings.VM_OPERATIONS:
        rules[name] = Rule(
            expected=f"a comma-separated list of {', '.join(guards.OPERATIONS)}",
            pattern=f"({operation}( *, *{operation})*)?",
        )
    for path in sorted(names.UNUSED):
        name, _, item = path.partition("/")
        if not item:
            rules[name] = Rule(is_free=True, is_repeated=True)
        elif (items := rules[name].items) is not None:
            items[item] = Rule()
    lines = (
        f'  "{name}": {json.dumps(rules[name].model_dump(by_alias=True, exclude_defaults=True))}'
        for name in sorted(rules)
    )
    return "{\n" + ",\n".join(lines) + "\n}\n"


def _declared(group: type[Any], prefix: str = "") -> Iterator[tuple[str, Rule]]:
    for field in fields(group):
        match field.metadata.get(declarations.METADATA):
            case declarations.Single(name) | declarations.Section(name) if find_owner(
                prefix + name
            ):
                yield name, Rule()
            case declarations.Single(name, kind):
                yield name, _rule(name, kind).model_copy(update={"is_secret": not field.repr})
            case declarations.Section(name, inner):
                yield name, Rule(items=dict(_declared(inner, f"{name}/")))
            case declarations.Group(inner):
                yield from _declared(inner)
            case _:
                pass


def _rule(name: str, kind: kinds.Kind) -> Rule:
    match kind:
        case types.Integer(least, most):
            return Rule(expected=f"an integer from {least} to {most}", bounds=(least, most))
        case types.Number(0, 1):
            return Rule(expected="a number from 0 to 1", pattern=r"0?\.[0-9]+|0|1(\.0+)?")
        case types.Size(least, most, unit):
            expected = f"a size from {least} to {most} {unit}, as an integer or like 2M"
            return Rule(expected=expected, bounds=(least, most), unit=unit[0])
        case types.Choice(words=words):
            pattern = f"(?i){'|'.join(map(re.escape, words))}"
            return Rule(expected=f"one of {', '.join(words)}", pattern=pattern)
        case types.Pattern(expression, meaning):
            return Rule(expected=meaning, pattern=expression)
        case _:
            pass
    if kind not in _FIXED:
        commands.fail(
            f"{__name__} has no rule for the type of {name}. If servers connect to what"
            " it names, it also needs an egress rule in the operator's resources/policies.py"
        )
    return _FIXED[kind]


def _lists() -> Iterator[tuple[str, Rule]]:
    for suffix, defaults in (
        (settings.RESTRICTED_SUFFIX, settings.DEFAULT_RESTRICTED),
        (settings.ENCRYPTED_SUFFIX, settings.DEFAULT_ENCRYPTED),
    ):
        form, meaning = guards._PATHS[suffix]  # noqa: SLF001 - the one declaration of these forms
        rule = Rule(expected=meaning, pattern=f"(?i)|{form}", is_repeated=True)
        for resource in guards.RESOURCES:
            yield (
                resource + suffix,
                rule.model_copy(update={"defaults": defaults.get(resource, ())}),
            )
