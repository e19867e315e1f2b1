"""Checks that no tenant sees, uses or changes another one's objects.

Every name and text that a tenant writes contains its secret, so a leak shows anywhere.
"""

import re
from collections.abc import Iterator, Mapping

from proof.chaos.clients import Answer
from proof.linearizability import Outcome
from proof.tenants.census import METHODS, Census, numbers, text
from proof.tenants.recount import LINKS
from proof.tenants.users import OPERATOR, PUBLIC, Owners, User

_ONLY_USE = ("clone", "instantiate", "reserve")


def _others_in(shown: str, tenant: int) -> list[str]:
    found = re.finditer(r"secret([0-9]+)x", shown)
    return [shown[max(it.start() - 60, 0) : it.end()] for it in found if int(it[1]) != tenant]


def of_call(user: User, method: str, given: Mapping[str, object], answer: Answer) -> Iterator[str]:
    if user.tenant == OPERATOR:
        return
    subject, (noun, verb) = f"tenant {user.tenant}, {method} {given}", method.split(".")
    if seen := _others_in(str(answer), user.tenant):
        yield f"{subject}: saw {seen[0]}"
    if answer.outcome is Outcome.OK:
        owner = user.owners.get(noun, {}).get(int(str(given.get("id", -1))), user.tenant)
        only_uses = not METHODS[method].writes or verb in _ONLY_USE
        if noun == "acl" or (owner != user.tenant and not (owner == PUBLIC and only_uses)):
            yield f"{subject}: succeeded on an object of {owner}"


def of_objects(census: Census, owners: Owners) -> Iterator[str]:
    for noun, objects in census.items():
        for oid, found in objects.items():
            tenant = owners[noun][oid]
            if seen := _others_in(text(found), tenant):
                yield f"{noun} {oid} of {tenant} contains {seen[0]}"
            for _, path, other, _ in (link for link in LINKS if link[0] == noun):
                for target in numbers(found, path) if tenant > OPERATOR else ():
                    if owners.get(other, {}).get(target, tenant) not in (tenant, PUBLIC):
                        yield f"{noun} {oid} of {tenant} uses {other} {target}"


def belongings(census: Census, owners: Owners, tenant: int) -> set[str]:
    """Return the XML of a tenant's objects, without what changes by itself."""
    return {
        re.sub(r"<(MONITORING|LAST_POLL)(/>|>.*?</\1>)", "", text(found))
        for noun, objects in census.items()
        for oid, found in objects.items()
        if owners[noun][oid] == tenant
    }
