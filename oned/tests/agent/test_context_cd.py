"""The context CD, read by programs that are not ours."""

import subprocess
from pathlib import Path

import pytest

from oned.agent import context, iso
from oned.agent.errors import Failed


@pytest.mark.integration
@pytest.mark.parametrize(
    "extraction", ["-R -x /context.sh", "-J -x /context.sh", "-x '/CONTEXT.SH;1'"]
)
def test_a_shell_gets_the_values_unchanged(tmp_path: Path, extraction: str) -> None:
    value = 'it\'s $(false) `false` \\ "é"\n' * 200
    (tmp_path / "cd").write_bytes(context.build_cd({"VALUE": value}))
    script = f"""/sbin/blkid -p -o value -s LABEL cd
        isoinfo -i cd {extraction} >context.sh; . ./context.sh; printf %s "$VALUE" """
    output = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path)
    assert output.decode() == f"CONTEXT\n{value}"


def test_a_name_cannot_be_a_command() -> None:
    with pytest.raises(Failed, match="only letters"):
        context.build_cd({"reboot;A": ""})


@pytest.mark.integration
@pytest.mark.parametrize("tree", ["-R", "-J"])
def test_a_directory_of_long_names_spans_sectors(tmp_path: Path, tree: str) -> None:
    files = {
        f"{n} File.tar.".ljust(iso.NAME_BYTES_MAX, "x"): bytes([n]) * 512 * n for n in range(33)
    }
    header = iso.header("CD", {name: len(data) for name, data in files.items()})
    content = b"".join(data + iso.padding(len(data)) for data in files.values())
    (tmp_path / "cd").write_bytes(header + content + iso.TRAILER)
    for name, data in files.items():
        command = ["isoinfo", "-i", "cd", tree, "-x", f"/{name}"]
        assert subprocess.check_output(command, cwd=tmp_path) == data
