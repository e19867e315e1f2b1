"""The calls that ``onevm`` makes to resize and reconfigure a VM."""

import io

import pytest

from oned.cli import programs
from oned.template import Template

VM = (
    "<VM><TEMPLATE><CPU>1</CPU><OS><BOOT>disk0</BOOT></OS>"
    "<NIC><NIC_ID>0</NIC_ID></NIC><NIC><NIC_ID>2</NIC_ID></NIC></TEMPLATE></VM>"
)


@pytest.mark.parametrize(
    ("line", "method", "expected"),
    [
        ("resize 7 --vcpu 2 --memory 1g -e", "resize", ["VCPU=2 MEMORY=1024", True]),
        ("nic-attach 7 -n 1 --alias NIC0", "attachnic", ["NIC_ALIAS=[NETWORK_ID=1, PARENT=NIC0]"]),
        ("updateconf 7", "updateconf", ["OS=[BOOT=disk0]", 0]),
        ("nic-update 7 2", "updatenic", [2, "NIC=[NIC_ID=2]", 0]),
    ],
)
def test_options_or_the_edited_text_are_sent(
    run, front_end, monkeypatch, *, line, method, expected
):
    def parsed(values):
        return [Template.parse(it) if isinstance(it, str) else it for it in values]

    monkeypatch.setenv("EDITOR", "true")
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO()))
    front_end.answers |= {"one.vm.info": VM, f"one.vm.{method}": 7}
    result = run(programs.load("onevm"), *line.split(), "--endpoint", front_end.endpoint)
    assert (result.code, result.err) == (0, "")
    assert parsed(front_end.calls[-1][2:]) == parsed([7, *expected])
