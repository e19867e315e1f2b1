"""A runbook's steps can be done on every platform whose users are sent to it."""

import re

import pytest

from oned.fitness import problems
from tools.docs import monitoring

TEXTS = {page.stem: page.read_text() for page in sorted(monitoring.RUNBOOKS.glob("OneZone*.md"))}
_COMMON_RULES = monitoring.FILES / "alerts.yaml"
FOR_BOTH = {
    *re.findall(r"- alert: (\w+)", _COMMON_RULES.read_text()),
    *(problem.runbook for problem in problems.ALL.values() if problem.runbook),
} - {"OneZoneOperatorRulesMissing"}  # It is in the common file, but needs an operator to fire.

_OF_KUBERNETES = re.compile(r"kubectl|`spec\.")


def neglect_of_bare_metal(text: str) -> list[str]:
    """Return the parts of a runbook that leave a reader on bare metal without a step."""
    found = []
    # A numbered list belongs to the sentence that introduces it with a colon.
    for part in re.split(r"(?<!:)\n\n", text):
        pieces = [part] if part.startswith("On Kubernetes") else re.split(r"\n(?=\d\. |- )", part)
        found += [
            piece for piece in pieces if _OF_KUBERNETES.search(piece.partition("On Kubernetes")[0])
        ]
    first = re.search(r"kubectl|\bone[a-z]+ |bare metal", text.partition("## How to see it")[2])
    if first and first[0] == "kubectl":
        found.append("kubectl comes first")
    return found


@pytest.mark.parametrize(
    ("steps", "is_refused"),
    [
        ("```sh\nkubectl get pods\n```\n\nOn bare metal: `onezone show`.", True),
        ("On Kubernetes, run `kubectl get pods`.", True),
        ("`onezone check`\n\n1. On Kubernetes, wait.\n2. Raise `spec.resources`.", True),
        ("- On bare metal: `less LOG`\n- On Kubernetes: `kubectl logs POD`", False),
        ("`onezone check`\n\nOn Kubernetes:\n\n1. Wait.\n2. Raise `spec.resources`.", False),
    ],
)
def test_the_check_finds_steps_that_are_only_for_kubernetes(steps: str, is_refused: bool):
    assert bool(neglect_of_bare_metal(f"## How to see it\n\n{steps}")) is is_refused


def test_runbooks_for_both_platforms_serve_bare_metal():
    found = {name: neglect_of_bare_metal(TEXTS[name]) for name in FOR_BOTH}
    assert {name: parts for name, parts in found.items() if parts} == {}


def test_the_other_runbooks_say_at_once_that_they_are_for_kubernetes():
    start = "## What it means\n\nOn Kubernetes, "
    assert {name for name, text in TEXTS.items() if start in text} == set(TEXTS) - FOR_BOTH


def test_no_runbook_needs_a_shell_variable():
    assert [name for name, text in TEXTS.items() if re.search(r"\$[A-Z{]", text)] == []
