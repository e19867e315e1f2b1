"""Options that describe a template, and mistakes that are refused before anything is sent."""

import shlex

import pytest

from oned.cli import programs
from oned.cli.command import exit_code
from oned.cli.programs.onetemplate import user_inputs
from oned.template import Template


@pytest.fixture
def typed(capsys, monkeypatch, tmp_path):
    """Without credentials, so that any call would fail."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "none"))
    (tmp_path / "file").write_text("NAME=old\n")

    def run(line):
        program, *words = shlex.split(line)
        return exit_code(programs.load(program), program, words), *capsys.readouterr()

    return run


@pytest.mark.parametrize(
    ("options", "template"),
    [
        ("--cpu 0.5 --vcpu 2 --memory 0.5G", "CPU=0.5 VCPU=2 MEMORY=512"),
        ("--arch x86_64 --boot disk0,nic0", 'OS=[ARCH=x86_64, BOOT="disk0,nic0"]'),
        ("--disk ann[os]:size=9,4", "DISK=[IMAGE=os, IMAGE_UNAME=ann, SIZE=9] DISK=[IMAGE_ID=4]"),
        ("--nic a:mac=02:00:0a:model=e1000", "NIC=[NETWORK=a, MAC=02:00:0a, MODEL=e1000]"),
        ("--nic auto", "NIC=[NETWORK_MODE=auto]"),
        ("--ssh", 'CONTEXT=[SSH_PUBLIC_KEY="$USER[SSH_PUBLIC_KEY]"]'),
        ("--ssh file", 'CONTEXT=[SSH_PUBLIC_KEY="NAME=old"]'),
        ("--startscript file", 'CONTEXT=[START_SCRIPT_BASE64="TkFNRT1vbGQ="]'),
        ("""--context 'A="1,2",B=3' --net_context""", 'CONTEXT=[A="1,2", B=3, NETWORK=YES]'),
        ("--vnc --vnc-keymap de", "GRAPHICS=[TYPE=vnc, KEYMAP=de]"),
        ("--vnc --vnc-password x", "GRAPHICS=[TYPE=vnc, LISTEN=0.0.0.0, PASSWD=x]"),
        ("--video vga --video-vram 2", "VIDEO=[TYPE=vga, VRAM=2048]"),
        ("""--name 'a" B="c' --raw D=1""", r'NAME="a\" B=\"c" D=1'),
        ("file --name new", "NAME=new"),
    ],
)
def test_options_become_a_template(typed, options, template):
    code, out, error = typed(f"onevm create {options} --dry")
    assert (code, error) == (0, "")
    assert Template.parse(out) == Template.parse(template)


@pytest.mark.parametrize(
    ("line", "template"),
    [
        ("disk-attach 0 -i 3 -t vdb --cache none", "DISK=[IMAGE_ID=3, TARGET=vdb, CACHE=none]"),
        ("nic-attach 0 -n 1 -i 10.0.0.5 --nic_name a", "NIC=[NETWORK_ID=1, IP=10.0.0.5, NAME=a]"),
        ("nic-attach 0 --file file", "NAME=old"),
    ],
)
def test_options_become_a_device(typed, line, template):
    assert Template.parse(typed(f"onevm {line} --dry")[1]) == Template.parse(template)


@pytest.mark.parametrize(
    ("options", "template"),
    [
        ("--disk os:size=1:size=2", "DISK=[IMAGE=os, SIZE=2]"),
        ("--cpu 2 --user-inputs CPU=1", "CPU=1"),
    ],
)
def test_of_two_values_the_last_counts_with_a_warning(typed, options, template):
    code, out, error = typed(f"onevm create {options} --dry")
    assert (code, Template.parse(out)) == (0, Template.parse(template))
    assert error.startswith("Warning: The options give two values")


def test_path_of_an_image_is_absolute_unless_it_is_a_url(typed, tmp_path):
    assert typed("oneimage create --dry --path os.img")[1] == f'PATH="{tmp_path}/os.img"\n'
    assert typed("oneimage create --dry --path http://a/b")[1] == 'PATH="http://a/b"\n'


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("onevm create --memory lots", 'Invalid --memory "lots": expected a size'),
        ("onevm create --disk os:big", 'Expected key=value instead of "big".'),
        ("onevm create --vnc-password x", "The options --vnc-* need --vnc."),
        ("onevm create file --cpu 1", "A template file cannot be combined with --cpu."),
        ("onevm disk-attach 0 -f file -i 1", "A template file cannot be combined with --image."),
        ("onevm nic-attach 0 --ip 10.0.0.5", "Provide a network or a template"),
        ("onevm chmod 0 680", 'Invalid octet "680"'),
        ("onevm recover 0", "Give one of --failure, --success"),
        ("onevm lock 0 --use --admin", "Give one of --use, --manage"),
        ("oneimage restore 0", "The option --datastore is required."),
        ("onevm recover 0 --interactive", "onevm recover --interactive is not supported yet."),
        ("oneimage create file", "The option --datastore is required."),
        ("onevnet addar 0 -i 10.0.0.1", "An address range needs a --size."),
        ("onetemplate instantiate 0 -m 2 --persistent", "Several persistent VMs need a --name"),
    ],
)
def test_mistakes_are_explained(typed, line, message):
    code, out, error = typed(line)
    assert (code, out) == (255, "")
    assert error.startswith(message)


@pytest.mark.parametrize(
    ("definition", "answers", "value"),
    [
        ("M|text|Name", ["", "web"], "web"),
        ("O|text|Name", [""], ""),
        ("M|text64|Script", ["ls"], "bHM="),
        ("M|boolean|Sure", ["maybe", "NO"], "NO"),
        ("M|range|Cores|1..8|2", ["9", "1.5", ""], "2"),
        ("M|list-multiple|Parts|a,b,c|", ["a,d", "a,c"], "a,c"),
        ("M|fixed|Zone| |north", [], "north"),
    ],
)
def test_a_terminal_is_asked_until_the_input_is_valid(monkeypatch, definition, answers, value):
    remaining = iter(answers)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.termui.visible_prompt_func", lambda _prompt: next(remaining))
    assert user_inputs.answer("INPUT", definition) == value
    assert list(remaining) == []
