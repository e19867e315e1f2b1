"""Builds ``oneacl``, and adds ``create``, which parses an access rule from text."""

import re

from oned.cli.command import argument
from oned.cli.programs.oneacl import PROGRAM, RIGHTS, TYPES
from oned.cli.terminal import echo
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.toolkit.session import Session
lazy from oned.model.access import acl
lazy from oned.model.access.acl import ObjectType
lazy from oned.model.access.permissions import Right

_SCOPE = re.compile(r"([#@%])(\d{1,9})|\*")

oneacl = build(PROGRAM)


@oneacl.command("create")
@argument("user_or_rule", metavar="user|rulestr")
@argument("resource", required=False)
@argument("rights", required=False)
@argument("zone", required=False)
@connected
def create(
    session: Session,
    user_or_rule: str,
    resource: str | None,
    rights: str | None,
    zone: str | None,
) -> None:
    """Add a rule: who, on what, may do what, in which zone (this one unless given).

    It may be one text or several arguments:
        oneacl create "@103 VM+IMAGE/* USE+MANAGE #0"
        oneacl create #5 HOST/%100 MANAGE
    """
    words = " ".join(filter(None, (user_or_rule, resource, rights, zone)))
    rule = encode_rule(words)
    echo(f"ID: {session.call('one.acl.addrule', *rule)}")


def encode_rule(text: str) -> tuple[str, ...]:
    """Encode a rule's text as hexadecimal numbers: user, resource, rights, and zone if given.

    Raises:
        CommandError: with the part that is wrong and what it must be.
    """
    words = text.split()
    if len(words) not in {3, 4}:
        raise CommandError(
            f'The rule "{text}" must be <user> <resource> <rights> [<zone>], for example '
            '"#5 HOST/%100 MANAGE"'
        )
    user = _scope("user", words[0], "#@")
    kinds, slash, scope = words[1].partition("/")
    if not slash:
        raise CommandError(f'The resource "{words[1]}" must be TYPE[+TYPE]/<#id|@id|%id|*>')
    types = 0
    for kind in kinds.split("+"):
        if kind.upper() not in TYPES:
            raise CommandError(f'The resource type "{kind}" is not one of {", ".join(TYPES)}')
        types |= ObjectType[kind.upper()]
    rights = 0
    for right in words[2].split("+"):
        if right.upper() not in RIGHTS:
            raise CommandError(f'The right "{right}" is not one of {", ".join(RIGHTS)}')
        rights |= Right[right.upper()]
    numbers = [user, types | _scope("resource", scope, "#@%"), rights]
    numbers += [_scope("zone", word, "#") for word in words[3:]]
    return tuple(f"{int(number):x}" for number in numbers)


def _scope(part: str, text: str, signs: str) -> int:
    """Encode ``#id``, ``@id``, ``%id`` or ``*`` as the bits of an ACL rule.

    ``signs`` are the allowed prefixes. Other text raises a ``CommandError`` that names ``part``.
    """
    match = _SCOPE.fullmatch(text)
    if not match or (match[1] and match[1] not in signs):
        allowed = ", ".join(f"{sign}<id>" for sign in signs)
        raise CommandError(f'The {part} "{text}" must be {allowed} or *')
    kinds = {"#": acl.INDIVIDUAL, "@": acl.GROUP, "%": acl.CLUSTER}
    return kinds[match[1]] | int(match[2]) if match[1] else acl.ALL
