"""Hook scripts reach another server as they are, and nothing outside their folder is touched."""

import os
import stat

import msgspec
import pytest

from oned.server.enrolment import calls, hook_scripts
from oned.server.enrolment.hook_scripts import Entry, Scripts

FILE, FOLDER = Entry(stat.S_IFREG | 0o755, b"new"), Entry(stat.S_IFDIR | 0o755)


def link(target):
    return Entry(stat.S_IFLNK | 0o777, target.encode())


@pytest.fixture
def source(tmp_path):
    (folder := hook_scripts.folder(tmp_path / "source")).mkdir(parents=True)
    return folder


@pytest.fixture
def var(tmp_path):
    (tmp_path / "var").mkdir()
    return tmp_path / "var"


def read(folder):
    return hook_scripts.read(folder.parents[1])


def install(var, scripts):
    return hook_scripts.install(var, scripts, backup_suffix=".before-join")


def test_a_copy_has_the_same_content_modes_folders_and_links(source, var):
    (source / "a/b").mkdir(parents=True)
    (source / "a/empty").mkdir(mode=0o710)
    (source / "a/b/run").write_bytes(b"\xff\0")
    (source / "a/b/run").chmod(0o4751)
    (source / "a/alias").symlink_to("../a/b/run")
    (source / "folder").symlink_to("a")
    sent = msgspec.json.decode(msgspec.json.encode(read(source)), type=Scripts)
    assert (len(sent.entries), sent.left_out) == (6, [])
    install(var, sent)
    assert hook_scripts.read(var) == sent
    copy = hook_scripts.folder(var) / "folder/alias"
    assert (copy.read_bytes(), stat.S_IMODE(copy.stat().st_mode)) == (b"\xff\0", 0o751)
    assert install(var, sent) == ([], [])


def test_without_scripts_nothing_is_made(tmp_path, var):
    assert install(var, hook_scripts.read(tmp_path)) == ([], [])
    assert not list(var.iterdir())


def test_what_is_in_the_way_is_kept_but_neither_followed_nor_passed_on(tmp_path, var):
    (folder := hook_scripts.folder(var)).mkdir(parents=True)
    (outside := tmp_path / "outside").mkdir()
    (outside / "file").write_text("untouched")
    (folder / "a").symlink_to(outside)
    (folder / "b").symlink_to(outside / "file")
    (folder / "c").write_text("a longer, former one")
    (folder / "d/inner").mkdir(parents=True)
    (folder / "own").write_text("stays")
    entries = {"a": FOLDER, "a/file": FILE, "b": FILE, "c": FILE, "d": FILE}
    _, backups = install(var, Scripts(entries))
    assert [it.name for it in backups] == [f"{name}.before-join" for name in "abcd"]
    assert backups[2].read_text() == "a longer, former one"
    assert [it.read_text() for it in outside.iterdir()] == ["untouched"]
    found = hook_scripts.read(var)
    assert found.entries.pop("own").content == b"stays"
    assert found == Scripts(entries)


@pytest.mark.parametrize(
    "entries",
    [
        *({path: FILE} for path in ("../x", "/x", "a/../../x", "", ".", "a//x", "x\0", "x" * 256)),
        *({"a/x": link(it)} for it in ("/etc", "../..", "b/../..", "", "\0")),
        {"missing/x": FILE},
        {"a/x": Entry(stat.S_IFCHR | 0o666)},
        {"a/x": Entry(-1)},
    ],
    ids=lambda it: repr(it)[:60],
)
def test_nothing_leads_out_of_the_folder(var, entries):
    entries = {"a": FOLDER} | entries
    assert len(hook_scripts.checked(entries).left_out) == 1
    install(var, Scripts(entries))
    assert sorted(it.name for it in var.parent.rglob("*")) == ["a", "hooks", "remotes", "var"]


def test_nothing_is_written_through_a_link_that_was_sent():
    found = hook_scripts.checked({"a": link("."), "a/x": FILE})
    assert list(found.entries) == ["a"]


def test_what_cannot_be_sent_is_named_and_the_rest_is(source):
    (source / "large").write_bytes(bytes(hook_scripts.JOIN_BYTES + 1))
    os.mkfifo(source / "pipe")
    (source / os.fsdecode(b"\xff")).touch()
    (source / "small").write_text("x")
    found = read(source)
    assert list(found.entries) == ["small"]
    assert [it.split(":")[0] for it in found.left_out] == ["'large'", "'pipe'", r"'\udcff'"]


def test_the_largest_answer_leaves_room_for_settings_and_keys(source):
    count = hook_scripts.FILES_MAX
    for number in range(count + 50):
        content = bytes(hook_scripts.JOIN_BYTES // count)
        (source / f"{number:04}".ljust(hook_scripts.PATH_BYTES, '"')).write_bytes(content)
    found = read(source)
    assert (len(found.entries), found.left_out[-1]) == (count, "further files")
    assert len(msgspec.json.encode(found)) < calls.ANSWER_BYTES - 2 * 2**20


@pytest.mark.skipif(os.geteuid() != 0, reason="only root acts for another user")
def test_root_gives_the_copy_to_the_servers_user_and_follows_no_link_of_that_user(tmp_path, var):
    os.chown(var, 9869, 9869)
    install(var, Scripts({"a": FOLDER, "a/x": FILE}))
    assert {(it.stat().st_uid, it.stat().st_gid) for it in var.rglob("*")} == {(9869, 9869)}
    (tmp_path / "ca").mkdir()
    (tmp_path / "ca/ca.key").write_text("secret")
    hook_scripts.folder(var).rename(var / "moved")
    hook_scripts.folder(var).symlink_to(tmp_path / "ca")
    found = hook_scripts.read(var)
    assert (found.entries, len(found.left_out)) == ({}, 1)
