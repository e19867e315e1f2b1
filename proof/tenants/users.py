"""A user draws arguments for any method. One with unknown parameters raises ``KeyError``."""

import random
import re
from dataclasses import dataclass

from oned.model.calls.registry import Parameter, Type
from proof.tenants.census import METHODS, NOUNS
from proof.tenants.vocabulary import SYNONYMS, TEMPLATES, VALUES

OPERATOR, PUBLIC = 0, -1
"""Owners besides the tenants' groups: oneadmin's spare objects, and those that all may use."""

type Owners = dict[str, dict[int, int]]
"""The tenant of each object, by noun and ID."""

_ABSENT = 999_999
_USE_PUBLIC = ("vn.reserve", "vntemplate.instantiate")


def secret(tenant: int) -> str:
    return f"secret{tenant}x" if tenant > OPERATOR else "spare"


@dataclass
class User:
    """``curiosity`` is the share of IDs that it takes from other tenants."""

    session: str
    tenant: int
    owners: Owners
    chance: random.Random
    curiosity: float = 0

    def arguments(self, method: str) -> dict[str, object]:
        return {it.name: self._value(method, it) for it in METHODS[method].parameters}

    def _value(self, method: str, parameter: Parameter) -> object:
        (noun, verb), name = method.split("."), parameter.name
        if parameter.is_template:
            return self.fill(self.chance.choice(TEMPLATES.get(method) or TEMPLATES[verb]))
        if values := VALUES.get(f"{method} {name}") or VALUES.get(name):
            value = self.chance.choice(values)
            return self.fill(value) if isinstance(value, str) else value
        if parameter.type is Type.BOOLEAN:
            return self.chance.random() < (0.8 if name == "enable" else 0.2)
        if name == "id":
            return self._id(noun, public=method in _USE_PUBLIC)
        named = name.removesuffix("_id")
        named = named if named in NOUNS else SYNONYMS[named]
        if named == "datastore" and noun in ("vm", "image") and self.chance.randrange(5):
            return -1 if noun == "vm" else 1
        if named == "cluster" and self.tenant != OPERATOR:
            return -1
        return self._id(named, public=named not in ("user", "group") and noun != "cluster")

    def fill(self, text: str) -> str:
        def value(match: re.Match[str]) -> str:
            if match[1] == "name":
                return f"{secret(self.tenant)}{self.chance.getrandbits(32)}"
            if most := {"n": 3, "byte": 20}.get(match[1]):
                return str(self.chance.randrange(most))
            return str(self._id(match[1], public=True))

        if self.tenant == OPERATOR:  # the scheduler may give it any tenant's network
            text = text.replace("NETWORK_MODE=auto", "NETWORK_ID={vn}")
        return re.sub(r"\{(\w+)\}", value, text)

    def _id(self, noun: str, *, public: bool) -> int:
        owners, allowed = self.owners.get(noun, {}), (self.tenant, PUBLIC if public else None)
        is_curious = self.chance.random() < self.curiosity
        found = [oid for oid, tenant in owners.items() if (tenant in allowed) != is_curious]
        return self.chance.choice(found or [_ABSENT])
