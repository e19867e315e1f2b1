"""One process: one mutant (or the shipped source), seed after seed, a line of JSON for each.

It imports nothing of the servers before the mutant is in place.
"""

import argparse
import json
import sys
from contextlib import redirect_stdout
from importlib import import_module

from proof.mutants import catalogue, hook
from proof.mutants.mutant import SCENARIO, SUITES, is_test

CONTROL = "control"
"""In place of a mutant's name: the source as it is shipped."""


def _load_simulator(only_rule: str) -> None:
    """Import the simulator as quickly as a server starts, and apply ``Mutant.rule``.

    Most trials need one seed, which takes no longer than plain imports would.
    """
    from oned.cli.startup import fast_imports  # noqa: PLC0415 (after the mutant)

    with fast_imports():
        import_module("proof.sim.suites")
        import_module("proof.sim.cloud.judge").Judge.only_rule = only_rule


def _judged(runs: str, seed: int) -> tuple[str, str]:
    """The rule that this seed breaks, and what was seen; both empty when it breaks none."""
    from proof.sim import suites  # noqa: PLC0415 (loads the servers)
    from proof.sim.cloud.sweep import sweep  # noqa: PLC0415

    suite = getattr(suites, runs.upper().replace("-", "_")) if runs in SUITES else None
    operation, _, _ = runs.partition("/")
    try:
        if runs.startswith(SCENARIO):
            name = runs.removeprefix(SCENARIO)
            violation = suites.SCENARIOS[name].simulate(seed, scenario=name).violation
        else:
            violation = (suite.simulate(seed) if suite else sweep(operation, [runs])).violation
    except AssertionError as error:
        return "assertion", repr(error)
    except Exception as error:  # noqa: BLE001 (whatever a mutant does, it is told)
        return "exception", repr(error)
    return ("", "") if violation is None else (violation.rule, violation.text)


class _NoShrinking:
    """A pytest plugin. Hypothesis can take minutes to simplify a failure that nobody reads."""

    def pytest_configure(self) -> None:
        from hypothesis import Phase, settings  # noqa: PLC0415 (most trials do without)

        settings.register_profile("mutants", phases=(Phase.explicit, Phase.generate))
        settings.load_profile("mutants")


def _tested(test: str) -> tuple[str, str]:
    """The same for a test, whose name is the rule."""
    import pytest  # noqa: PLC0415 (most trials do without)

    with redirect_stdout(sys.stderr):
        # Some mutants make their test wait for ever.
        options = ["-p", "no:cacheprovider", "--capture=no", "--timeout=20"]
        code = pytest.main([test, *options], [_NoShrinking()])
    return (test.partition("::")[2], repr(code)) if code else ("", "")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m proof.mutants.trial", description=__doc__)
    parser.add_argument("name", help=f"a mutant, or {CONTROL}")
    parser.add_argument("first", type=int)
    parser.add_argument("end", type=int, help="the seed after the last one")
    parser.add_argument("runs", help=f"{', '.join(SUITES)}, CASE[/FAULT] of the sweep, or a test")
    given = parser.parse_args()
    mutant = None if given.name == CONTROL else catalogue.named(given.name)
    if mutant:
        hook.install(mutant)
    if not is_test(given.runs):
        _load_simulator(mutant.rule if mutant else "")
    for seed in range(given.first, given.end):
        rule, text = _tested(given.runs) if is_test(given.runs) else _judged(given.runs, seed)
        print(json.dumps({"seed": seed, "rule": rule, "text": text}), flush=True)
        if rule:
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
