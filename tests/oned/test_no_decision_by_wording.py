"""Code decides by an error's kind, code or attribute. Only the fallbacks read its wording."""

import ast
import re
from pkgutil import resolve_name

import pytest

from tools.commands import ROOT

ERROR_TEXT = re.compile(
    r"(failure|failed|refusal|error|reply)\.(text|message)|str\((failure|refusal|error)\)"
    r"|.*[(\[]'(\w+/)?(ERROR|WARNING|message)'[)\]]"
)
"""Expressions that nothing may compare or search."""
MESSAGE = re.compile(r"(\w+\.)*(error|finding|problem|reason|refusal|warning)(\.lower\(\))?$")
"""Names that may hold a code instead. They may be compared, but not searched."""
PHRASE = re.compile(r"(?!SELECT|INSERT|UPDATE|REPLACE).*\b[A-Za-z][a-z]+:? [a-z]{2}")
SEARCHES = {"startswith", "endswith", "find", "index", "match", "fullmatch", "search", "partition"}
EXEMPT = re.compile(r"agent/|model/calls/opennebula_failures.py")
"""These read the errors of other programs."""

ALLOWED = {
    "oned/src/oned": {
        "api/simple_calls.py": (1, "it parses XML"),
        "api/steps/answer.py": (1, "it avoids repeating a text"),
        "cli/client.py": (1, "it only adds advice to the reason of an HTTP status"),
        "cli/programs/onehost/root_login.py": (2, "it reads the output of ssh and sudo"),
        "cli/command.py": (4, "click's errors have only their text, and the rest only adds help"),
        "cli/topics.py": (2, "a topic's title is its key"),
        "cli/server/draining.py": (1, "it avoids repeating a text"),
        "federation/forwarding.py": (1, "it looks for the warning that it has just added"),
        "importing/settings.py": (1, "it shortens a text for display"),
        "model/activation.py": (1, "an old row has a reason without a code"),
        "model/calls/registry.py": (1, "the phrase is a code"),
        "model/common/dangling.py": (2, "see MARKERS"),
        "node/peer_handler.py": (1, "the phrase is a code"),
        "node/recovery.py": (1, "it avoids repeating a text"),
        "resources/images/model.py": (1, "an old image has an error without a code"),
        "resources/images/uploads.py": (1, "the phrase is a code"),
        "resources/problems/hardware.py": (1, "it shortens a text for display"),
        "resources/reactions/fencing/jobs.py": (1, "see MARKERS"),
        "resources/reactions/fencing/methods.py": (1, "see MARKERS"),
        "resources/trust/scripts.py": (2, "the phrases are codes"),
        "resources/vms/guest/halts.py": (1, "see MARKERS"),
        "resources/vms/history/notices.py": (2, "see MARKERS"),
        "console/forms/exposure.py": (2, "it recognizes a phrase that it has built itself"),
        "console/forms/gateways.py": (1, "the phrase is a code"),
        "resources/vms/methods/due_actions.py": (1, "it avoids repeating a text"),
        "resources/vms/operations/adopt.py": (1, "see MARKERS"),
        "resources/vms/operations/restart.py": (1, "QEMU's errors have only their text"),
        "resources/vms/steps/loading.py": (1, "it shortens a text for display"),
        "resources/vms/steps/power.py": (2, "QEMU's errors have only their text"),
        "resources/zone/activation/domains.py": (1, "libvirt's errors have only their text"),
        "server/installation/checks.py": (1, "it reads ufw's output"),
        "server/original_probe.py": (1, "the phrase is part of OpenNebula's API"),
        "server/probes/names.py": (2, "the phrase is a code"),
        "storage/engine.py": (1, "this error of sqlite3 has only its text"),
        "storage/locations.py": (1, "obstore's errors have the HTTP status only in their text"),
    },
    "operator/src/onezone_operator": {
        "plugin/topics.py": (2, "a topic's title is its key"),
        "plugin/console.py": (1, "it reads kubectl's output"),
        "resources/configuration.py": (1, "it recognises a comment that it has just built"),
    },
}
"""For each file, the number of expressions that read a text, and why they may."""

MARKERS = {
    "agent.protocol:HALTED": "The domain is ",
    "agent.protocol:UNSAFE_MOUNT": "is mounted unsafely",
    "model.common.dangling:_PREFIX": "Unusable reference: ",
    "resources.reactions.fencing.jobs:_HELD": "Held back, because ",
    "resources.vms.methods.due_actions:_NOTICE": "SCHED_ACTION: ",
    "resources.vms.network.closed_nics:_NOTICE": "FIREWALL: The NICs are closed, because ",
    "resources.vms.operations.adopt:_FAILED": "ADOPT-VM: ",
    "resources.vms.operations.adopt:_REFUSED": "Cannot adopt VM: ",
    "resources.zone.restores.differences:_MARKER": "a restore of the zone: ",
}
"""Labels by which code finds its own lines in a stored text. They are part of the stored format."""


def decisions(source):
    """Yield the expressions that compare or search an error's text, or look for a phrase."""
    module = ast.parse(source)
    constants = dict(_constants(module))
    for node in ast.walk(module):
        match node:
            case ast.Compare(left, [ast.In() | ast.NotIn()], searched):
                operands = [left, *searched]
            case ast.Compare(left, [ast.Eq() | ast.NotEq()], [right]):
                operands, searched = [left, right], []
            case ast.Call(func=ast.Attribute(attr=name, value=owner)) if name in SEARCHES:
                operands = searched = [owner, *node.args]
            case ast.MatchValue(value):
                operands, searched = [value], []
            case _:
                continue
        if (
            any(ERROR_TEXT.match(ast.unparse(operand)) for operand in operands)
            or any(MESSAGE.match(ast.unparse(operand)) for operand in searched)
            or any(_is_phrase(operand, constants) for operand in operands)
        ):
            yield ast.unparse(node)


def _constants(module):
    """Yield each top-level name with its value's node, or with the path that it imports."""
    for statement in module.body:
        match statement:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), value=value):
                yield name, value
            case ast.ImportFrom(origin, aliases) if origin.startswith(("oned", "onezone")):
                for alias in aliases:
                    yield alias.asname or alias.name, f"{origin}.{alias.name}"


def _is_phrase(node, constants):
    """Whether an expression is a text of several words, or a constant or pattern with one."""
    match node:
        case ast.Constant(str(text) | bytes(text)):
            return bool(PHRASE.match(str(text)))
        case ast.Tuple(parts) | ast.Set(parts) | ast.List(parts) | ast.JoinedStr(parts):
            return any(_is_phrase(part, constants) for part in parts)
        case ast.Call(ast.Attribute(attr="compile"), [pattern, *_]):
            return _is_phrase(pattern, constants)
        case ast.Name(name) if name.isupper():
            return _is_phrase(constants.get(name), constants)
        case ast.Attribute(ast.Name(owner), name) if name.isupper():
            path = constants.get(owner)
            return isinstance(path, str) and _is_phrase(f"{path}.{name}", constants)
        case str(path):
            return isinstance(text := resolve_name(path), str) and bool(PHRASE.match(text))
    return False


@pytest.mark.parametrize("source", ALLOWED)
def test_no_code_decides_by_wording(source):
    unexpected = []
    for path in (ROOT / source).rglob("*.py"):
        name = path.relative_to(ROOT / source).as_posix()
        count, _why = ALLOWED[source].get(name, (0, ""))
        if not EXEMPT.match(name) and len(lines := list(decisions(path.read_text()))) != count:
            unexpected.append(f"{name} should have {count}: {lines}")
    assert not unexpected, "\n".join(unexpected)


def test_the_markers_in_stored_texts_never_change():
    assert {name: resolve_name(f"oned.{name}") for name in MARKERS} == MARKERS


@pytest.mark.parametrize(
    "line",
    [
        '"no leader" in str(error)',
        "failure.text == BUSY",
        'failure.text.lower().startswith("cannot")',
        "PATTERN.match(error.message)",
        'NOT_CREATED in image.attribute("ERROR")',
        "reply.text == ZONE_DISABLED",
        '"missing" in error',
        '"missing" in result["message"]',
        'f"{path} is not mounted" in line',
        "str(error).partition(SUCCEEDED)",
        'GONE = re.compile("is gone")\nGONE.search(line)',
        "from oned.model.calls.failures import BUSY\nline == BUSY",
        "from oned.model.calls import failures\nline == failures.BUSY",
        'match line:\n case "no leader": pass',
    ],
)
def test_such_a_decision_is_found(line):
    assert len(list(decisions(line))) == 1


def test_a_code_may_be_compared():
    assert not list(decisions('condition.reason == "InUse" or failure.kind in KINDS'))
