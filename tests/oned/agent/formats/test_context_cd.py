"""The context CD, read by programs that are not ours."""

import subprocess
from pathlib import Path

import pytest

from oned.agent.errors import Failed
from oned.agent.formats import iso
from oned.agent.guests import context
from oned.agent.protocol import context_cd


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
        f"{n} File.tar.".ljust(context_cd.NAME_BYTES_MAX, "x"): bytes([n]) * 512 * n
        for n in range(33)
    }
    header = iso.header("CD", {name: len(data) for name, data in files.items()})
    content = b"".join(data + iso.padding(len(data)) for data in files.values())
    (tmp_path / "cd").write_bytes(header + content + iso.TRAILER)
    for name, data in files.items():
        command = ["isoinfo", "-i", "cd", tree, "-x", f"/{name}"]
        assert subprocess.check_output(command, cwd=tmp_path) == data


TREE = {
    "a.sh": b"one",
    "empty/": b"",
    "Some Dir/": b"",
    "Some Dir/sub/": b"",
    "Some Dir/sub/a.tar.gz": b"two" * 1000,
    **{f"Some Dir/{n}".ljust(context_cd.NAME_BYTES_MAX, "x") + "/": b"" for n in range(40)},
}


def build_tree() -> bytes:
    header = iso.header("CD", {name: len(data) for name, data in TREE.items()})
    return header + b"".join(it + iso.padding(len(it)) for it in TREE.values()) + iso.TRAILER


async def files_of(image: bytes) -> dict[str, bytes]:
    async def read(offset: int, size: int) -> bytes:
        return image[offset : offset + size]

    found = await iso.contents(read)
    return {name: b"" if name.endswith("/") else await read(*it) for name, it in found.items()}


@pytest.mark.integration
@pytest.mark.parametrize("tree", ["-R", "-J"])
def test_a_cd_has_subdirectories(tmp_path: Path, tree: str) -> None:
    (tmp_path / "cd").write_bytes(build_tree())
    command = ["isoinfo", "-i", "cd", tree]
    listed = subprocess.check_output([*command, "-f"], cwd=tmp_path, text=True)
    assert set(listed.splitlines()) == {f"/{name}".rstrip("/") for name in TREE}
    name = "Some Dir/sub/a.tar.gz"
    assert subprocess.check_output([*command, "-x", f"/{name}"], cwd=tmp_path) == TREE[name]


async def test_the_agent_reads_its_own_cd_and_nothing_else() -> None:
    assert await files_of(build_tree()) == TREE
    assert await files_of(b"") == await files_of(bytes(99_999)) == {}


@pytest.mark.integration
async def test_the_agent_reads_a_cd_of_opennebula(tmp_path: Path) -> None:
    for name, data in TREE.items():
        (tmp_path / name).mkdir() if name.endswith("/") else (tmp_path / name).write_bytes(data)
    (tmp_path / "link").symlink_to("/etc/passwd")
    command = ["genisoimage", "-quiet", "-input-charset", "utf-8", "-joliet-long", "-JR", tmp_path]
    assert await files_of(subprocess.check_output(command)) == TREE  # noqa: ASYNC221
