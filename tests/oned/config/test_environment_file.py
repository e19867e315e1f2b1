"""Commands read oned.env as systemd does."""

import pytest

from lab.zonelab.installation import Machine
from oned.config.environment_file import merged, parse
from oned.server import identity


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("# A=1\n; A=2\n\n  A = x y  \r\n", "x y"),
        ("A=1\nA=", ""),
        ("A=$B # c", "$B # c"),
        ('A={"id": "a"}', '{"id": "a"}'),
        ("A='x\\y\n\"z\"'", 'x\\y\n"z"'),
        ('A="x\\"\\n\\$" \'y\'', 'x"\\n$y'),
        ("A=x\\\ny\\\\z\\ ", "xy\\z "),
    ],
)
def test_values(text, value):
    assert parse(text) == ({"A": value}, [])


def test_lines_that_systemd_ignores_are_reported():
    assert parse("export A=1\nB=2\nword\n=3\n") == ({"B": "2"}, [1, 3, 4])


def test_process_wins_and_its_s3_login_is_not_sent_to_the_files_store():
    own = {"A": "2", "AWS_ACCESS_KEY_ID": "key"}
    assert merged({"A": "1", "B": "1", "AWS_ENDPOINT_URL": "x"}, own) == {"B": "1", **own}


@pytest.mark.integration
@pytest.mark.timeout(300)
def test_rebuild_registers_the_endpoint_in_the_file(tmp_path):
    machine, url = Machine(tmp_path / "a"), "http://127.0.0.7:2633/RPC2"
    (machine.etc / "oned.conf").write_text('FEDERATION = [ SERVER_ID = "AUTO" ]\n')
    assert machine.run("oned", "setup")[0] == 0
    (machine.etc / "oned.env").write_text(
        f'ONED_SERVER_ENDPOINT={url}\nONED_REBUILD={{"id": "x", "server": "a"}}\n'
    )
    code, output = machine.run("onedb", "prepare")
    assert code == 0, output
    assert identity.read(machine.var / "one.db").configuration.named("a").endpoint == url
