"""Records the names that users depend on.

tests/releases/names has one file for each release, with the names that it added. Running this
appends new names to the file of the current version; it never removes one. A line is a group, a
colon, and the names in that group. It also writes the records of ``released`` that are missing.
"""

import ast
import importlib
import re
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import click
import yaml

from oned import __version__
from oned.cli import programs
from oned.cli.server import main, onedb
from oned.config import parse_config
from oned.resources.catalogue import all_methods
from oned.template import Vector
from onezone_operator import cli, naming
from onezone_operator.config import Settings
from onezone_operator.plugin import main as plugin
from onezone_operator.reconcile.steps import Step
from tools import commands
from tools.docs import conditions, monitoring
from tools.releases import released
from tools.releases.records import Names, read, render

ROOT = commands.ROOT
RECORDS = ROOT / "tests" / "releases" / "names"
DISTRIBUTIONS = (ROOT / "oned", ROOT / "operator")

Groups = Iterator[tuple[str, Iterable[object]]]

_SERVING = ("api.channels.onegate", "api", "telemetry", "server.enrolment", "node.transport")
"""Packages of oned that serve HTTP. A route is recorded under the first one that contains it."""
_OPTIONAL_VECTORS = """
API_TLS = [ CERTIFICATE = "/a", KEY = "/b" ]
RAFT_LEADER_HOOK = [ COMMAND = "a" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "a" ]
"""


def present() -> Names:
    """The public names of this checkout."""
    sources = (
        _methods,
        _programs,
        _settings,
        _sources,
        _monitoring,
        _kubernetes,
    )
    return {(group, str(name)) for each in sources for group, names in each() for name in names}


def recorded() -> Names:
    """The public names of all releases."""
    return set().union(*map(read, RECORDS.glob("*.txt")))


def _methods() -> Groups:
    registry = all_methods()
    for name in registry.names():
        yield f"method {name}", ["listed"]
        if name.startswith("system."):  # XML-RPC's own methods have no declaration.
            continue
        parameters = registry.get(name).parameters
        required = sum(each.is_required for each in parameters)
        yield f"method {name}", (f"takes-{count}" for count in range(required, len(parameters) + 1))
        yield f"method {name}", (f"{at}={each.type.value}" for at, each in enumerate(parameters, 1))


def _programs() -> Groups:
    for folder in DISTRIBUTIONS:
        project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
        yield "programs", project["scripts"]
    yield from _command("oned", main.oned)
    yield from _command("onedb", onedb.onedb)
    yield from _command("onezone-operator", cli.main)
    yield from _command("kubectl-onezone", plugin.main)
    for name in programs.names():
        yield from _command(name, programs.load(name))
        columns = importlib.import_module(f"oned.cli.programs.{name}").PROGRAM.columns
        yield f"columns {name}", (each.name.replace(" ", "_") for each in columns)


def _command(path: str, command: click.Command) -> Groups:
    for each in command.params:
        if isinstance(each, click.Option):
            yield f"command {path}", (*each.opts, *each.secondary_opts)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            if child := command.get_command(context, name):
                yield f"command {path}", [name]
                yield from _command(f"{path} {name}", child)


def _settings() -> Groups:
    for attribute in parse_config(_OPTIONAL_VECTORS).to_template():
        yield "oned.conf", [attribute.name]
        if isinstance(attribute.value, Vector):
            yield f"oned.conf {attribute.name}", attribute.value
    yield "environment", (f"ONEZONE_{name.upper()}" for name in Settings.model_fields)


def _sources() -> Groups:
    """The names that are only declared as string constants."""
    for source in (folder / "src" for folder in DISTRIBUTIONS):
        for path in source.rglob("*.py"):
            package = ".".join(path.parent.relative_to(source).parts)
            texts = _strings(path)
            yield "environment", [text for text in texts if re.fullmatch(r"ONED?_[A-Z_]+", text)]
            if serving := [it for it in _SERVING if f"{package}.".startswith(f"oned.{it}.")]:
                routes = filter(re.compile(r"/[\w.]+").fullmatch, texts)
                yield f"routes {serving[0].rpartition('.')[2]}", routes


def _strings(path: Path) -> list[str]:
    constants = (
        each for each in ast.walk(ast.parse(path.read_text())) if isinstance(each, ast.Constant)
    )
    return [each.value for each in constants if isinstance(each.value, str)]


def _monitoring() -> Groups:
    for registry in monitoring.registries().values():
        for name, kind, labels, _ in monitoring.rows(registry):
            yield f"metric {name}", (f"type={kind}", *labels)
    yield "alerts", (rule["alert"] for rule in monitoring.rules())


def _kubernetes() -> Groups:
    # `make docs` fails unless this file matches the operator's source.
    reasons = yaml.safe_load(conditions.EXPLAINED.read_text())
    for section in ("conditions", "reasons", "events"):
        yield section, reasons[section]
    yield "steps", _subclasses(Step)
    marks = (
        each for name, each in vars(naming).items() if name.endswith(("_LABEL", "_ANNOTATION"))
    )
    yield "labels and annotations", marks
    for path in (ROOT / "crds").glob("*.yaml"):
        crd = yaml.safe_load(path.read_text())["spec"]
        yield "kinds", (crd["names"]["plural"], *crd["names"].get("shortNames", ()))
        for version in crd["versions"]:
            kind = f"{version['name']}/{crd['names']['kind']}"
            yield f"columns {kind}", (each["name"] for each in version["additionalPrinterColumns"])
            yield from _fields(f"fields {kind}", version["schema"]["openAPIV3Schema"])
    values = yaml.safe_load((ROOT / "charts" / "onezone-operator" / "values.yaml").read_text())
    yield from _keys("helm values", values)


def _subclasses(base: type) -> Iterator[str]:
    each: type
    for each in base.__subclasses__():
        if each.__module__ == base.__module__:
            yield each.__name__
            yield from _subclasses(each)


def _fields(path: str, schema: dict[str, Any]) -> Groups:
    schema = schema.get("items", schema)
    yield path, schema.get("enum", ())
    for name, each in schema.get("properties", {}).items():
        yield path, [f"{name}={each.get('type', 'any')}"]
        yield from _fields(f"{path}.{name}", each)


def _keys(path: str, values: dict[str, Any]) -> Groups:
    yield path, values
    for name, each in values.items():
        if isinstance(each, dict):
            yield from _keys(f"{path}.{name}", each)


def make_verbs() -> list[str]:
    """Return the Makefile's verbs, including those that `make help` leaves out."""
    rules = re.findall(r"^([a-z][\w -]*):(?!=)", (ROOT / "Makefile").read_text(), re.MULTILINE)
    return " ".join(rules).split()


def record() -> None:
    """Append the names that no file has yet."""
    new = present() - recorded()
    path = RECORDS / f"{'.'.join(__version__.split('.')[:2])}.txt"
    with path.open("a") as file:
        file.write(render(new))
    commands.say(f"{len(new)} new names in {path.relative_to(ROOT)}")


if __name__ == "__main__":
    record()
    released.record()
