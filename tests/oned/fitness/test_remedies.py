"""Advice fits each platform, and names only commands and fields that exist there."""

import re
from dataclasses import replace
from pathlib import Path

import click
import pytest
import yaml
from lxml import etree

from oned.base import advice
from oned.base.advice import KUBERNETES, LOCAL, PACKAGE, Advice, Installation
from oned.base.errors import ConfigError
from oned.cli.programs.onezone import survey
from oned.cli.settings import settings
from oned.config import DEFAULT_PATH, Config, load_environment
from oned.config.installation import installation_of
from oned.controller.drivers.ssh import advice as ssh
from oned.fitness import problem_list, problems, remedies
from oned.fitness.overview import Overview, Server, State
from oned.net.pki.validation import reissue_advice
from oned.node.fitness.assessment import Assessment
from oned.resources.accounts import second_factors
from oned.resources.federation import admission
from oned.resources.zone.fitness import overview_xml
from oned.resources.zone.standby import methods as standby_methods
from oned.storage.mirror_trouble import Trouble
from oned.telemetry import cloud_scrapes
from tools.docs import pages

ROOT = Path(__file__).parents[3]
POD = Installation(KUBERNETES, zone="prod", namespace="cloud")
UNIT = Installation(PACKAGE)
TRIAL = Installation(LOCAL, directory="/tmp/zone")

_OF_KUBERNETES = r"Kubernetes|kubectl|\bspec\.|\bpods?\b|Secret|OneZone\b|operator"
_OF_MACHINES = r"/etc/one|oned\.env|LimitNOFILE|serversync|as root|oned (harden|move|pki r)"
_OF_UNITS = r"(systemctl|journalctl) [\w -]*opennebula"
FOREIGN = {
    POD: rf"{_OF_MACHINES}|{_OF_UNITS}|bare metal|oned\.conf|['`](oned|onedb) |ssh-copy-id"
    r"|[A-Z]{4}/[A-Z]|_HOOK|LISTEN_ADDRESS|RETENTION",
    UNIT: rf"{_OF_KUBERNETES}|oned zone|local zone",
    TRIAL: rf"{_OF_KUBERNETES}|{_OF_MACHINES}|{_OF_UNITS}|bare metal|onedb (?!fsck --sqlite)",
    Installation(): rf"{_OF_KUBERNETES}|{_OF_UNITS}|oned zone|local zone",
}
ONLY_ON_MACHINES = {"backups_local", "move_pending", "no_authority"}
"""Only the package's nightly job, ``oned move`` and ``oned pki serve`` can cause these problems."""

IN_REFUSALS = {
    "settings": advice.SETTINGS,
    "fsck": advice.RUN_FSCK,
    "lost second factor": second_factors._RESET_ADMIN,
    "no federation address": admission._SET_ADDRESS,
    "no archive": standby_methods._ARCHIVE_SETTING,
    "no cloud metrics": cloud_scrapes._TURN_ON,
}


def all_advice(installation: Installation, monkeypatch) -> dict[str, str]:
    """Return the remedies of problems, and the other advice with variants, by name."""
    monkeypatch.setattr(advice, "_here", installation)
    skipped = ONLY_ON_MACHINES if installation in (POD, TRIAL) else set()
    if installation == POD:
        skipped = skipped | {"next_start"}  # The operator validates a pod's settings.
    texts = {
        name: remedy.fit(installation, "server-1")
        for name, remedy in remedies.ALL.items()
        if name not in skipped
    }
    texts |= {trouble.name: trouble.remedy for trouble in Trouble}
    host = ssh.Advice(Path("/ssh"), "kvm1")
    return texts | {
        "no SSH key": host.no_key("it is missing"),
        "unknown host key": host.unknown_host_key(),
        "changed host key": host.changed_host_key(),
        "refused login": host.login_refused(),
        "expired certificate": reissue_advice("server-1"),
        **{name: it.fit(installation) for name, it in IN_REFUSALS.items()},
    }


@pytest.mark.parametrize("installation", FOREIGN, ids=lambda it: it.platform or "other")
def test_no_advice_names_the_tools_of_another_platform(installation, monkeypatch):
    texts = all_advice(installation, monkeypatch)
    pattern = re.compile(FOREIGN[installation] + "|[{}]")
    assert {name: text for name, text in texts.items() if pattern.search(text)} == {}


_PROGRAMS = "|".join([*pages.PROGRAMS, "kubectl onezone"])
_QUOTED_COMMAND = re.compile(
    rf"""['`&|](?:(?<=[\s("]['`])|(?<=[&|]) )({_PROGRAMS}) ([^'`&|"\n]+)"""
)


def faults(text: str) -> list[str]:
    """Return the quoted commands in ``text`` that lack a subcommand or an option."""
    wrong = []
    for program, rest in _QUOTED_COMMAND.findall(text):
        command = pages.PROGRAMS[program.replace(" ", "-")]
        words = rest.split()
        while isinstance(command, click.Group) and words and re.fullmatch(r"[a-z][\w-]*", words[0]):
            command = command.get_command(click.Context(command), words.pop(0))
        options = {
            word.split("=")[0] for word in words if re.fullmatch(r"--?[a-zA-Z][\w=-]*", word)
        }
        if command is None:
            wrong.append(f"{program} {rest}")
        elif not isinstance(command, click.Group):
            known = {name for it in command.params for name in (*it.opts, *it.secondary_opts)}
            wrong += [f"{program} {rest}"] if options - known - {"--help"} else []
    return wrong


def test_the_check_of_commands_finds_mistakes():
    text = "Run 'onezone check --all', 'onezone chek', `oned zone up --no` or 'kubectl onezone x'."
    assert faults(text) == ["onezone chek", "oned zone up --no", "kubectl onezone x"]


@pytest.mark.parametrize("installation", FOREIGN, ids=lambda it: it.platform or "other")
def test_the_commands_in_advice_exist(installation, monkeypatch):
    assert faults("\n".join(all_advice(installation, monkeypatch).values())) == []


def test_the_commands_that_any_message_quotes_exist():
    wrong = {}
    for file in (*ROOT.glob("oned/src/**/*.py"), *ROOT.glob("operator/src/**/*.py")):
        text = file.read_text()
        if any(start in text for start in ("'one", " `one", "'kubectl", " `kubectl")):
            joined = re.sub(r'"\n\s+f?"(?!")', "", text)
            wrong[file.relative_to(ROOT).as_posix()] = faults(joined)
    assert {name: commands for name, commands in wrong.items() if commands} == {
        "oned/src/oned/importing/versions.py": ["onedb upgrade"]  # OpenNebula's own onedb
    }


def test_the_fields_in_advice_for_kubernetes_exist(monkeypatch):
    crd = yaml.load((ROOT / "crds/onezones.onezone.dev.yaml").read_text(), yaml.CSafeLoader)
    text = " ".join(all_advice(POD, monkeypatch).values())
    for path in set(re.findall(r"\bspec(?:\.\w+)+", text)):
        schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
        for field in path.split("."):
            assert field in schema["properties"], path
            schema = schema["properties"][field]


def test_a_directory_is_quoted_and_no_placeholder():
    fitted = Advice("", local="{server} {directory}").fit(replace(TRIAL, directory="/a {server}"))
    assert fitted == "SERVER '/a {server}'"


def test_a_command_beside_a_local_zone_says_how_to_address_its_server(tmp_path, monkeypatch):
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "one_auth"))
    with pytest.raises(ConfigError, match="make one with"):
        settings(tmp_path / "missing.conf")
    (tmp_path / "server-0").mkdir()
    (tmp_path / "server-0/oned.conf").touch()
    with pytest.raises(ConfigError, match=re.escape(f"-c {tmp_path}/server-0/oned.conf")):
        settings(tmp_path / "missing.conf")


def view(name: str, installation: Installation) -> Overview:
    """Return a view of three servers, of which s2 is down."""
    states = (State.FIT, State.FIT, State.UNREACHABLE)
    servers = (Server(n, f"s{n}", True, n == 0, state) for n, state in enumerate(states))
    return Overview(name, tuple(servers), installation=installation)


def test_a_client_fits_its_advice_to_how_the_server_is_installed():
    answer = etree.fromstring(overview_xml(view("s0", TRIAL)))
    down, _ = problem_list.standing(survey._overview(answer))
    assert down.remedy == (
        "Start it with 'oned zone up --dir /tmp/zone'. If it runs, read /tmp/zone/s2/oned.log."
    )


def test_a_server_reports_fitted_remedies_and_keeps_specific_ones():
    assessment = Assessment(POD, "prod-0")
    found = [problems.AUDIT_OFF.found("has none"), problems.BACKUP.found("Late", remedy="Wait.")]
    assessment.renew(0.0, found, {})
    assert [it.remedy for it in assessment.problems] == ["Remove spec.audit.enabled.", "Wait."]


@pytest.mark.parametrize(
    ("path", "variables", "expected"),
    [
        (DEFAULT_PATH, {"ONED_POD_NAME": "prod-2", "ONED_NAMESPACE": "cloud"}, POD),
        (DEFAULT_PATH, {"NOTIFY_SOCKET": "/run/systemd/notify"}, UNIT),
        (DEFAULT_PATH, {}, Installation()),
        (
            Path("/tmp/zone/s0/oned.conf"),
            {"ONED_VAR": "/tmp/zone/s0/var", "ONE_AUTH": "/tmp/zone/one_auth"},
            TRIAL,
        ),
    ],
)
def test_a_server_knows_its_installation(path, variables, expected, monkeypatch):
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    config = Config(path=path)
    environment = load_environment(config, {"ONED_SERVER_NAME": "s0", **variables})
    assert installation_of(config, environment) == expected
