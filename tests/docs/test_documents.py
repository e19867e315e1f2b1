"""Documents do not rot: every command exists with its options. `make site` checks the links."""

import importlib.util
import re
import shlex
from pathlib import Path

import click
import pytest
import yaml

from oned.config import parse_config
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.services import (
    build_any_service,
    build_leader_service,
    build_servers_service,
)
from onezone_operator.resources.tls import api_hosts, api_secret_name
from tools.docs import pages
from tools.docs.command_tree import make_context
from tools.releases import public_names

ROOT = Path(__file__).resolve().parents[2]

PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("o*/README.md"), *(ROOT / "docs").rglob("*.md")])
BLOCK = re.compile(
    r"^(<!-- runs[a-z ]* -->\n)?```(sh|console|yaml|python)\n(.*?)^```", re.DOTALL | re.MULTILINE
)
SETTINGS = re.compile(r"^```ini\n(.*?)^```", re.DOTALL | re.MULTILINE)
HERE_DOCUMENT = re.compile(r"<<'?(\w+)'?\n.*?^\1$", re.DOTALL | re.MULTILINE)
CODE = re.compile(r"(`+).*?\1|^ {4}[^\n`]*$", re.DOTALL | re.MULTILINE)
VERBS = set(public_names.make_verbs())
ELSEWHERE = {"kubectl", "helm", "export", "eval", "kill", "docker", "cmctl", "velero", "certbot"}
ELSEWHERE |= {"arping", "cat", "curl", "echo", "install", "grep", "ip", "mkdir", "rm", "umask"}
ELSEWHERE |= {"dpkg", "journalctl", "openssl", "pytest", "python3", "ruff", "scp", "systemctl"}
ELSEWHERE |= {"apt", "printf", "useradd", "ssh", "ssh-copy-id", "ssh-keyscan", "pip", "su"}
ELSEWHERE |= {"ceph", "rbd", "ssh-keygen", "test", "tar", "cosign", "sha256sum", "ln"}
ELSEWHERE |= {"ansible-inventory", "ansible-playbook", "cd", "terraform", "exportfs", "mount"}
ELSEWHERE |= {"chgrp", "usermod", "vgcreate", "vgextend", "pvcreate", "kcadm.sh"}
ELSEWHERE |= {"apparmor_parser", "dnf", "firewall-cmd", "sed", "setenforce", "udevadm", "iscsiadm"}
"""Programs of others: the end-to-end tests use them, this test does not know their options."""


def ident(path: Path) -> str:
    return str(path.relative_to(ROOT))


def commands(path: Path) -> list[str]:
    """Every command line of a page."""
    lines: list[str] = []
    for _, language, text in BLOCK.findall(path.read_text()):
        if language == "sh":
            lines += HERE_DOCUMENT.sub("", text).replace("\\\n", "").splitlines()
        elif language == "console":
            lines += [line[2:] for line in text.splitlines() if line.startswith("$ ")]
    return [line.split(" #")[0].strip() for line in lines if line.strip()]


def words_of(line: str) -> list[str]:
    """The words of a simple command, without assignments in front and pipes behind."""
    if subshell := re.fullmatch(r"(?:\w+=\$)?\((.*)\)", line):
        line = subshell[1]
    words = shlex.split(line.split(" | ", maxsplit=1)[0].split(" > ", maxsplit=1)[0])
    while words and re.fullmatch(r"\w+=.*|sudo", words[0]):
        words.pop(0)
    return words


def check_click(command: click.Command, words: list[str], line: str) -> None:
    """Walk down to the command that is meant and see that it has the options."""
    context = make_context(command, "", None)
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        found = command.get_command(context, words[0])
        assert found is not None, f"no such command: {line}"
        command, context = found, make_context(found, words.pop(0), context)
    known = {name for param in command.get_params(context) for name in param.opts}
    for word in words:
        if word.startswith("-"):
            assert word.split("=")[0] in known, f"no such option {word}: {line}"


@pytest.mark.parametrize("path", PAGES, ids=ident)
def test_markdown_hides_no_placeholder_and_breaks_no_table(path: Path):
    prose = CODE.sub("", path.read_text())
    assert re.findall(r"(?<!\\)<(?!br>|details>|summary>)[A-Za-z][\w -]*>", prose) == []
    assert re.findall(r"^\|.*[^|\s]$", prose, re.MULTILINE) == []


@pytest.mark.parametrize("path", PAGES, ids=ident)
def test_tests_that_are_named_exist(path: Path):
    named = re.findall(r"`((?:tests|oned|operator|proof)/[\w/]+\.py)`", path.read_text())
    assert [each for each in named if not (ROOT / each).exists()] == []


@pytest.mark.parametrize("path", PAGES, ids=ident)
def test_commands_exist(path: Path):
    for line in commands(path):
        words = words_of(line)
        if not words:
            continue
        program = words.pop(0).removeprefix(".venv/bin/")
        if program == "kubectl" and words[:1] == ["onezone"]:
            program = f"kubectl-{words.pop(0)}"  # as kubectl finds its plugins
        if program == "make":
            verbs = {word for word in words if "=" not in word and not word.startswith("-")}
            assert verbs <= VERBS, f"no such verb: {line}"
        elif program in pages.PROGRAMS:
            check_click(pages.PROGRAMS[program], words, line)
        elif program == "python" and words[0] == "-m":
            assert importlib.util.find_spec(words[1]), line
        elif program == "python":
            assert (ROOT / words[0]).exists(), line
        else:
            assert program in ELSEWHERE, f"unknown program: {line}"


@pytest.mark.parametrize("path", PAGES, ids=ident)
def test_yaml_and_python_parse(path: Path):
    for _, language, text in BLOCK.findall(path.read_text()):
        if language == "yaml":
            assert all(list(yaml.safe_load_all(text)) or [None])
        elif language == "python":
            compile(text, str(path), "exec")


@pytest.mark.parametrize(
    ("path", "text"),
    [(path, text) for path in PAGES for text in SETTINGS.findall(path.read_text())],
    ids=lambda each: ident(each) if isinstance(each, Path) else "",
)
def test_settings_are_those_of_oned_conf(path: Path, text: str):
    assert parse_config(text, path=path).warnings == ()


def test_every_label_and_annotation_is_explained():
    page = pages.PAGES["labels.md"]()
    rows = [line for line in page.splitlines() if line.startswith("| `onezone.dev")]
    assert len(rows) > 1
    assert [row for row in rows if row.endswith("|  |")] == []


def test_no_hint_forwards_a_port_of_a_service_without_selector():
    """That fails: the leader's Service has none."""
    zone = OneZone.model_validate({"metadata": {"name": "zone", "namespace": "here", "uid": "1"}})
    built = [build_leader_service(zone), build_any_service(zone), build_servers_service(zone)]
    names = [each["metadata"]["name"] for each in built if "selector" in each["spec"]]
    suffixes = tuple(name.removeprefix("zone") for name in names)
    assert suffixes == ("-any", "-servers")
    folders = ("charts", "examples", "tools", "operator/src", "oned/src")
    found = [path for folder in folders for path in (ROOT / folder).rglob("*") if path.is_file()]
    hints = [
        (ident(path), target)
        for path in [*PAGES, *found]
        if path.suffix != ".pyc"
        for target in re.findall(r"port-forward .*?(?:service|svc)/([^\s`\"']+)", path.read_text())
    ]
    assert hints
    assert [each for each in hints if not each[1].endswith(suffixes)] == []


def test_the_install_guide_calls_its_first_zone_by_https():
    page = (ROOT / "docs/how-to/install.md").read_text()
    page += (ROOT / "docs/reference/operator-installation.md").read_text()
    manifest = yaml.safe_load(page.partition("<<END\n")[2].partition("END")[0])
    manifest["metadata"] |= {"namespace": "onezone-system", "uid": "1"}
    zone = OneZone.model_validate(manifest).with_defaults()
    (host,) = re.findall(r"ONE_XMLRPC=https://(\w+):", page)
    assert zone.api.protocols == "HTTPS"
    assert host in api_hosts(zone)
    assert f"secret {api_secret_name(zone)} " in page
    assert f"secret {zone.auth_secret_name} " in page


def test_notes_of_the_chart_declare_a_zone_that_is_valid():
    notes = (ROOT / "charts/onezone-operator/templates/NOTES.txt").read_text()
    manifest = yaml.safe_load(notes.partition("<<END\n")[2].partition("  END")[0])
    assert manifest["kind"] == "OneZone"


def test_readme_begins_with_both_ways_in_and_the_tests():
    assert commands(ROOT / "README.md")[:3] == ["make run", "make up", "make test"]


def test_readme_installs_with_the_commands_of_the_guides():
    guides = [ROOT / "docs/how-to" / name for name in ("install-bare-metal.md", "install.md")]
    installing = commands(ROOT / "README.md")[3:]
    assert any(line.startswith("helm install") for line in installing)
    assert set(installing) <= {line for guide in guides for line in commands(guide)}
    manifest = HERE_DOCUMENT.search((ROOT / "README.md").read_text())[0]
    assert manifest in guides[1].read_text()


def test_readme_quotes_the_measured_failover_on_kubernetes():
    page = (ROOT / "docs/reference/performance.md").read_text()
    medians = re.findall(r"\| (?:is killed|loses its node's link) \| \d+ of \d+ \| ([\d.]+) ", page)
    killed, cut_off = medians
    assert f"| {killed} s | {cut_off} s |" in (ROOT / "README.md").read_text()


@pytest.mark.parametrize("fault", ["is killed", "dies with its machine"])
def test_readme_quotes_the_measured_failover(fault):
    results = (ROOT / "benchmarks/results/outages.md").read_text()
    (median,) = re.findall(rf"\| {fault} +\| oned +\| \d+ +\| ([\d.]+) ", results)
    assert f"{median} s" in " ".join((ROOT / "README.md").read_text().split())


def test_readme_quotes_what_clients_see():
    results = (ROOT / "benchmarks/results/clients.md").read_text()
    table = next(part for part in results.split("\n\n") if part.startswith("|"))
    assert table in (ROOT / "README.md").read_text()


def sources(*folders: str) -> list[Path]:
    """Return the code and configuration files below these folders."""
    found = (path for folder in folders for path in (ROOT / folder).rglob("*"))
    return [path for path in found if path.suffix in (".py", ".yaml", ".txt", ".conf", ".service")]


def test_pages_named_in_sources_exist():
    named = {
        (ident(path), page)
        for path in sources("oned/src", "operator/src", "charts", "examples", "tools", "proof")
        for page in re.findall(r"\bdocs/[\w/-]+\.md", path.read_text())
    }
    assert named
    assert [each for each in named if not (ROOT / each[1]).exists()] == []


def test_variables_that_cli_tools_read_are_documented():
    read = {
        name
        for path in sources("oned/src/oned/cli")
        for name in re.findall(r"environ(?:\.get\(|\[)[\"'](ONED?_\w+)", path.read_text())
    }
    assert "ONE_XMLRPC" in read
    assert read <= set(re.findall(r"`(\w+)`", pages.build_environment()))
