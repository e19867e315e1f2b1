"""Draws a Git history of manifests.

A commit has an entry for each declared object. Objects have different names across all kinds, so
any text in a spec that equals such a name is a reference.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

ATTRIBUTE = "attributes."
SEEDS_PER_ROUND = 4
PASSWORDS = ("onezone-first", "onezone-second")
"""Secrets, each with its own name as the password."""
TENANT = "tenant"
"""The user of the VMs, and their template. See ``support.vms``."""

_SSH = {"direction": "Inbound", "protocol": "TCP", "ports": "22"}
_OWNED = {"owner": ["ann", "bob"], "group": ["dev", "ops"], "permissions": ["644", "660"]}
_MEMBER = {"clusters": [["east"], ["east", "default"]], **_OWNED}
_USER = {
    "group": ["dev", "ops"],
    "secondaryGroups": [["ops"], ["oneadmin"], ["dev", "oneadmin"], []],
    "enabled": [False, True],
    "attributes.SSH_PUBLIC_KEY": ["ssh-ed25519 AAAA", "ssh-ed25519 BBBB"],
}
_GROUP = {
    "mayCreate": [["VM"], ["VM", "IMAGE"]],
    "quotas": [{"vms": 3}, {"networks": [{"name": "lan", "leases": 2}]}],
    "admins": [["ann"], []],
}
_VM = {
    "running": [False, True],
    "memoryMB": [16, 32],
    "networks": [[{"name": "back"}], [{"name": "front"}, {"name": "back"}]],
    "securityGroups": [["web"], ["ssh", "web"]],
    "context": [{"ROLE": "a"}, {"ROLE": "b"}],
}


@dataclass(frozen=True)
class Shape:
    """The values that an object's fields can have. Only the ``optional`` ones can be absent."""

    kind: str
    optional: dict[str, list[Any]]
    required: dict[str, list[Any]] = field(default_factory=dict)

    @property
    def choices(self) -> dict[str, list[Any]]:
        return {**self.required, **self.optional, "attributes.NOTE": ["one", "two"]}


def _network(bridge: str, prefix: str) -> Shape:
    first, second = ({"ip": f"{prefix}.{it}", "size": 5} for it in (10, 50))
    ranges = [[first], [first | {"size": 9}, second], [second]]
    optional = {"addressRanges": ranges, "securityGroups": [["wall"], []], **_MEMBER}
    required = {"attributes.VN_MAD": ["bridge"], "attributes.BRIDGE": [bridge]}
    return Shape("OneNetwork", optional, required)


_LOGIN = {"passwordSecretRef": [{"name": it} for it in PASSWORDS]}
_IMAGE = Shape(
    "OneImage", {"persistent": [True, False], **_OWNED}, {"datastore": ["store"], "sizeMB": [8]}
)
_MACHINE = Shape("OneVM", _VM, {"loginSecretRef": [{"name": TENANT}], "template": [TENANT]})

SHAPES = {
    "dev": Shape("OneGroup", _GROUP),
    "ops": Shape("OneGroup", _GROUP),
    "ann": Shape("OneUser", _USER, _LOGIN),
    "bob": Shape("OneUser", _USER, _LOGIN),
    "eve": Shape("OneUser", {"enabled": [False, True]}, {"ldap": [True]}),
    "east": Shape("OneCluster", {}),
    "node": Shape("OneHost", {"cluster": ["east"], "state": ["Disabled"]}, {"driver": ["dummy"]}),
    "store": Shape(
        "OneDatastore", _MEMBER, {"attributes.DS_MAD": ["dummy"], "attributes.TM_MAD": ["dummy"]}
    ),
    "wall": Shape(
        "OneSecurityGroup", {"rules": [[_SSH], [_SSH | {"network": "lan"}, _SSH]], **_OWNED}
    ),
    "lan": _network("br-lan", "203.0.113"),
    "site": Shape(
        "OneVDC",
        {
            "groups": [["dev"], ["dev", "ops"]],
            "clusters": [["east"], ["*"]],
            "networks": [["lan"]],
        },
    ),
    "data": _IMAGE,
    "logs": _IMAGE,
    "small": Shape(
        "OneTemplate",
        {"attributes.DISK": [{"IMAGE": "data"}], "attributes.NIC": [{"NETWORK": "lan"}], **_OWNED},
    ),
    "vm1": _MACHINE,
    "vm2": _MACHINE,
}


@dataclass(frozen=True)
class Entry:
    resource: str
    fields: dict[str, Any]


Commit = dict[str, Entry]


def references(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            yield from references(each)
    elif value in SHAPES:
        yield value


class Repository:
    """The history of one seed.

    Attributes:
        focus: the objects that get most edits. ``SEEDS_PER_ROUND`` seeds in a row cover all.
        policies: each object's fields that no commit changes.
    """

    def __init__(self, seed: int) -> None:
        chance = self.chance = random.Random(f"{seed} manifests")
        self.commits, self._renames = [Commit()], 0
        self.note_settled()
        number, position = divmod(seed, SEEDS_PER_ROUND)
        shuffled = random.Random(number).sample(list(SHAPES), len(SHAPES))
        self.focus = shuffled[position::SEEDS_PER_ROUND]
        self.policies = {
            name: {
                "deletionPolicy": "Delete" if chance.random() < 0.8 else "Keep",
                "prune": chance.random() < 0.7,
                "adopt": chance.random() < 0.5,
            }
            for name in SHAPES
        }
        for name in self.focus:
            self._add(self.head, name)

    @property
    def head(self) -> Commit:
        return self.commits[-1]

    def render(self) -> dict[tuple[str, str], dict[str, Any]]:
        """Return the specs of the last commit, by kind and resource name."""

        def renamed(value: Any) -> Any:
            if isinstance(value, dict):
                return {key: renamed(each) for key, each in value.items()}
            if isinstance(value, list):
                return [renamed(each) for each in value]
            return self.head[value].resource if value in self.head else value

        specs = {}
        for name, entry in self.head.items():
            spec = specs[SHAPES[name].kind, entry.resource] = {"name": name, **self.policies[name]}
            for key, value in renamed(entry.fields).items():
                place = spec.setdefault("attributes", {}) if key.startswith(ATTRIBUTE) else spec
                place[key.removeprefix(ATTRIBUTE)] = value
        return specs

    def push(self, commit: Commit) -> None:
        for what in self._unsettled:
            self._unsettled[what] |= self._changes(commit, what)
        self.commits.append(commit)

    def must_settle_before(self, commit: Commit) -> bool:
        """A resource with both another name and another owner declares another object."""
        owners, names = (each | self._changes(commit, it) for it, each in self._unsettled.items())
        return bool(owners & names)

    def note_settled(self) -> None:
        self._unsettled = {"owner": set[str](), "resource": set[str]()}

    def _changes(self, commit: Commit, what: str) -> set[str]:
        def of(entry: Entry) -> str | None:
            return entry.resource if what == "resource" else entry.fields.get(what)

        return {
            it for it in commit.keys() & self.head.keys() if of(commit[it]) != of(self.head[it])
        }

    def edit(self) -> tuple[Commit, str]:
        """Draw the next commit, and describe it."""
        chance, commit = self.chance, dict(self.head)
        name = chance.choice([*self.focus * 4, *commit])
        verbs = ["change"] * 4 + ["remove"] * 3 + ["rename"] * 3 + ["delete"] * 2
        verb = chance.choice(verbs) if name in commit else "add"
        if chance.random() < 0.15:
            back = chance.randint(1, min(3, len(self.commits)))
            commit, said = dict(self.commits[-min(back + 1, len(self.commits))]), f"revert {back}"
            for each in self._changes(commit, "owner") & self._changes(commit, "resource"):
                commit[each] = replace(commit[each], resource=self.head[each].resource)
        else:
            getattr(self, f"_{verb}")(commit, name)
            said = f"{verb} {name}: {commit.get(name, '')}"
        return commit, said

    def _add(self, commit: Commit, name: str) -> None:
        shape, chance = SHAPES[name], self.chance
        keys = [it for it in shape.choices if it in shape.required or chance.random() < 0.5]
        self._put(commit, name, Entry(name, {it: chance.choice(shape.choices[it]) for it in keys}))

    def _put(self, commit: Commit, name: str, entry: Entry) -> None:
        commit[name] = entry
        for each in references(entry.fields):
            if each not in commit:
                self._add(commit, each)

    def _change(self, commit: Commit, name: str) -> None:
        entry, choices = commit[name], SHAPES[name].choices
        keys = self.chance.choices(list(choices), k=2)
        changed = {it: self.chance.choice(choices[it]) for it in keys}
        self._put(commit, name, replace(entry, fields=entry.fields | changed))

    def _remove(self, commit: Commit, name: str) -> None:
        entry, required = commit[name], SHAPES[name].required
        kept = [it for it in entry.fields if it in required or self.chance.random() < 0.4]
        commit[name] = replace(entry, fields={it: entry.fields[it] for it in kept})

    def _rename(self, commit: Commit, name: str) -> None:
        self._renames += 1
        commit[name] = replace(commit[name], resource=f"{name}-{self._renames}")

    def _delete(self, commit: Commit, name: str) -> None:
        """Now and then, the author forgets a reference."""
        del commit[name]
        for other in list(commit):
            fields = commit[other].fields if other in commit else {}
            stale = {key for key, value in fields.items() if name in references(value)}
            if not stale or self.chance.random() < 0.1:
                continue
            if stale & SHAPES[other].required.keys():
                self._delete(commit, other)
            else:
                rest = {key: it for key, it in fields.items() if key not in stale}
                commit[other] = replace(commit[other], fields=rest)
