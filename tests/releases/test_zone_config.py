"""What the operator accepts in ``spec.config`` passes ``oned check`` and is read as given."""

from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from oned.cli.server.main import oned
from oned.config import load_config, parse_config
from oned.template import Template, Vector
from onezone_operator.errors import BadConfig
from onezone_operator.models.config_rules import find_owner, find_rule, load_rules
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.configuration import build_oned_conf

ROOT = Path(__file__).resolve().parents[2]
VALUES = (
    *("", " ", "a", " a", "a ", "'a'", '"a"', "\u201ca\u201d", "a b", "A/B", "A/*", "/a", "/a "),
    *("-1", "0", "007", "888", "1.5", "2M", "9T", "yes", "true", "use", "USE+ADMIN", "02:FF"),
    *("1, 5:9", "9:5", "1:2:3", "1,", "1," * 2000 + "1"),
    *("hold,stop", "hold;stop", "CONTEXT", "EMULATER", "SORUCE", "NIC/MAK", "\u017fd", True, 1),
)


def render(config, **spec):
    metadata = {"name": "zone", "namespace": "front", "uid": "1"}
    zone = OneZone.model_validate({"metadata": metadata, "spec": {"config": config, **spec}})
    return build_oned_conf(zone)


def flat(template):
    for name, value, _ in template:
        if isinstance(value, Vector):
            yield from ((f"{name}/{item}", text) for item, text in value.items())
        else:
            yield name, value


def nested(path, value):
    name, _, item = path.partition("/")
    return {name: {item: value} if item else value}


DEFAULTS = dict(flat(parse_config("").to_template()))
SETTABLE = [path for path in DEFAULTS if not find_owner(path) and path != "DB/PASSWD"]


def test_the_operator_owns_all_that_it_writes():
    written = dict(flat(Template.parse(render({}, tls={"enabled": True}))))
    assert [path for path in written if not find_owner(path)] == []


@pytest.mark.parametrize("path", SETTABLE)
def test_every_other_setting_can_be_set_and_oned_agrees(path):
    text = render(nested(path, DEFAULTS[path]))
    assert dict(flat(parse_config(text).attributes))[path] == DEFAULTS[path]
    edges = [bound + step for bound in find_rule(path).bounds or () for step in (-1, 0, 1)]
    for value in (*VALUES, *edges):
        try:
            text = render(nested(path, value))
        except BadConfig:
            continue
        assert parse_config(text).slips == (), value


def test_attributes_that_oned_only_keeps_pass_through():
    free = [name for name, rule in load_rules().items() if rule.is_free]
    config = parse_config(render({name: [{"A": "1"}, {"A": "2"}] for name in free}))
    assert config.slips == ()
    assert [each.value["A"] for each in config.attributes.attributes("VM_MAD")] == ["1", "2"]


@settings(deadline=None, derandomize=True, max_examples=300)
@given(st.lists(st.sampled_from([*"\"\\[],#='$ a\u201d\n", "PORT=1"]), max_size=6).map("".join))
def test_values_stay_text(value):
    try:
        text = render({"LOG_CALL_FORMAT": value, "IPAM_MAD": {"A": value, "B": "b"}})
    except BadConfig:
        assert "\\" in value or "\n" in value
        return
    config = parse_config(text)
    assert config.slips == ()
    added = [("LOG_CALL_FORMAT", value), ("IPAM_MAD/A", value), ("IPAM_MAD/B", "b")]
    assert sorted(flat(config.attributes)) == sorted([*flat(Template.parse(render({}))), *added])


def test_the_example_passes_oned_check(tmp_path):
    example = yaml.safe_load((ROOT / "examples" / "config.yaml").read_text())["spec"]["config"]
    more = {"raft": {"corruption_check": 5}, "DOCUMENT_QUOTA": {"SIZE": "2Gi"}}
    path = tmp_path / "oned.conf"
    path.write_text(render({**example, **more, "VM_ENCRYPTED_ATTR": []}, raft={"heartbeatMs": 99}))
    answer = CliRunner().invoke(oned, ["check", "--config-only", "-c", str(path)])
    assert (answer.exit_code, answer.stderr) == (0, "")
    config = load_config(path)
    assert (config.default_umask, config.vm_submit_on_hold) == (0o077, True)
    assert (config.vnc_ports.start, config.document_quota.size_mb) == (6000, 2048)
    assert (config.raft.corruption_check_seconds, config.raft.broadcast_timeout_ms) == (5, 99)
    assert config.encrypted_attributes["USER"] == tuple(example["USER_ENCRYPTED_ATTR"])
    assert config.encrypted_attributes["VM"] == ()
