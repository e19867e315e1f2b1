"""Finds what to time in the registries of API methods, commands, and the console's views and forms.

Arguments follow from the names of parameters, so a new feature needs no entry here. It is timed
even if it refuses them. This module also runs on the source trees of earlier releases.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Literal, NamedTuple

import click

from oned.cli import programs
from oned.cli.toolkit.resource import Resource
from oned.console import live, submits
from oned.console.views.pools import POOLS
from oned.model.calls.registry import INTROSPECTION, Method, Type
from oned.resources import catalogue

PROBE = "probe"
TENANT = f"{PROBE}:the-probes-password"

_TABLES = {
    **dict.fromkeys(("vn", "vnet", "gateway"), "network"),
    **dict.fromkeys(("app", "marketapp"), "marketplaceapp"),
    **dict.fromkeys(("placement", "screen"), "vm"),
    "market": "marketplace",
    "vntemplate": "vn_template",
}
"""The nouns that differ from the names of their pools."""

_REPEATABLE = ("update", "chmod", "chown", "quota")
"""The writes that change nothing further when they are repeated. Forms rehearse most others."""
_BY_TYPE = {Type.INT: -1, Type.LONG: -1, Type.BOOLEAN: False, Type.STRING: "", Type.INTEGERS: []}
_BY_NAME = {
    "filter": -2,
    "seconds": 0,
    "append": 1,
    "template": "NOTE=timed",
    "quota_template": "VM=[VMS=100000]",
    "list": "one.vmpool.info",
    "where": f"NAME={PROBE}",
}
_COLUMNS = ("NAME", "USER", "HOST")
"""Each list that has such a column is filtered by it."""


class Probe(NamedTuple):
    """Stands for the ID of a pool's probe, or else of its first object."""

    table: str

    @classmethod
    def of(cls, noun: str) -> Probe:
        return cls(f"{_TABLES.get(noun, noun)}_pool")


class Feature(NamedTuple):
    """One thing to time. ``request`` is a call, a command line, or the console's JSON."""

    name: str
    through: Literal["api", "command", "view", "form"]
    request: Any


def find() -> Iterator[Feature]:
    """Yield every feature. None changes more than a note or a limit, or leaves the zone."""
    yield from _methods()
    yield from _commands()
    yield from _pages()


def _all_methods() -> list[Method]:
    registry = catalogue.all_methods()
    return [registry.get(name) for name in registry.names() if name not in INTROSPECTION]


def _methods() -> Iterator[Feature]:
    for method in _all_methods():
        name = method.name
        _, noun, verb = name.split(".")
        known = _BY_NAME | {"id": Probe.of(noun), "ids": "0,1"}
        if method.writes and (verb not in _REPEATABLE or method.parameters[0].name != "id"):
            continue
        arguments = {
            it.name: known.get(it.name, _BY_TYPE[it.type] if it.is_required else it.default)
            for it in method.parameters
        }
        variants: dict[str, Mapping[str, object]] = {"": {}}
        if "filter" in arguments:
            variants[" of a user"] = {"filter": Probe.of("user")}
        if "end" in arguments:
            variants[", a page"] = {"start": 0, "end": -20}
        if "query" in arguments:
            variants[", search by name"] = {"query": f"VM.NAME={PROBE}"}
        for words, given in variants.items():
            yield Feature(name + words, "api", (name, *(arguments | dict(given)).values()))


def _commands() -> Iterator[Feature]:
    """Yield the lists, and the commands that are named like a method that only reads."""
    reads = {it.name.rpartition(".")[2] for it in _all_methods() if not it.writes}
    for name in programs.names():
        program = programs.load(name)
        verbs = program.commands if isinstance(program, click.Group) else {}
        lines = [] if verbs else [name]
        for verb in verbs:
            if verb == "list":
                lines += [f"{name} list", f"{name} list -y"]
                columns = {it.name for it in Resource(name.removeprefix("one")).program.columns}
                lines += (f"{name} list -f {it}={PROBE}" for it in _COLUMNS if it in columns)
            elif verb == "show" or verb in reads:
                takes_one = any(isinstance(it, click.Argument) for it in verbs[verb].params)
                lines.append(
                    f"{name} {verb}" + f" {'0' if name == 'onezone' else PROBE}" * takes_one
                )
        if name == "oneacct":
            lines += [f"{name} -H {PROBE}", f"{name} -u {PROBE}"]
        yield from (Feature(line, "command", line.split()) for line in lines)


def _pages() -> Iterator[Feature]:
    for name in live.VIEWS:
        variants: list[Mapping[str, object]] = [{"id": Probe.of(name.partition("-")[0])}]
        if pool := POOLS.get(name):
            variants = [
                {},
                {"search": PROBE},
                *({"sort": f"-{it}"} for it in (*pool.sorts, *pool.row_sorts)),
            ]
        if name == "vms":
            variants += ({noun: Probe.of(noun)} for noun in ("host", "image"))
        for given in variants:
            words = [
                f"{key}={it}" if isinstance(it, str) else f"by {key}"
                for key, it in given.items()
                if key != "id"
            ]
            # A page of 20 is full in the small cloud too.
            yield Feature(
                " ".join(("page", name, *words)), "view", {"view": name, "limit": 20, **given}
            )
    for name, form in submits.FORMS.items():  # type: ignore[attr-defined]
        noun, _, verb = name.partition("-")
        oid = (
            -1 if verb in {"create", "install"} and not form.ID_OF else Probe.of(form.ID_OF or noun)
        )
        yield Feature(
            f"form {name}", "form", {"form": name, "id": oid, "item": 0 if noun == "vm" else -1}
        )
