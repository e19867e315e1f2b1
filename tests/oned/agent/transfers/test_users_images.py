"""Imports of hostile paths, files and URLs, on the real file system."""

import asyncio
import bz2
import gzip
import lzma
import os
import socket
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.errors import Failed
from oned.agent.linux import Linux
from oned.agent.protocol import Result
from proof.orders import Subject, origin

pytestmark = pytest.mark.integration

RAW = b"boot" + bytes(2 << 20)
IMPORTED = {"outcome": "done", "format": "raw", "size_mb": 3}


class Storage:
    def __init__(self, root: Path) -> None:
        self.agent = Agent(Linux(str(root / "home")), {"history": "zone", "term": 1})
        self.image = root / "datastores/1/image"
        self.upload = root / "safe/upload"
        self.safe = self.upload.parent
        self.safe.mkdir()
        self.safe_addresses = ["127.0.0.1"]

    async def take(self, source: object, size_mb: int = 3) -> Result:
        given = origin(str(source), str(self.safe)) | {"safe_addresses": self.safe_addresses}
        order = Subject().order("import", path=str(self.image), origin=given, size_mb=size_mb)
        return await self.agent.run(order, print)

    async def refusal(self, source: object, size_mb: int = 3) -> str:
        result = await self.take(source, size_mb)
        assert result["outcome"] == "failed"
        assert not list(self.image.parent.iterdir())
        return result["message"]

    def create(self, options: str) -> None:
        self.run(*f"qemu-img create {options} upload 3M".split())

    def run(self, *command: str) -> bytes:
        return subprocess.check_output(command, cwd=self.safe)


@pytest.fixture
async def storage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Storage:
    monkeypatch.setenv("no_proxy", "*")
    made = Storage(tmp_path)
    await made.agent.accept()
    return made


@asynccontextmanager
async def serving(response: bytes) -> AsyncIterator[str]:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if b"Basic bWU6czNjcmV0" in await reader.readuntil(b"\r\n\r\n"):
            writer.write(response)
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        yield f"http://me:s3cret@127.0.0.1:{server.sockets[0].getsockname()[1]}/image"


@pytest.mark.parametrize("compress", [bytes, gzip.compress, bz2.compress, lzma.compress])
async def test_an_image_is_stored_decompressed_and_sparse(storage: Storage, compress) -> None:
    storage.upload.write_bytes(compress(RAW))
    assert (
        await storage.agent.ask({"query": "stat", "origin": origin(str(storage.upload))})
        == IMPORTED
    )
    assert await storage.take(storage.upload) == IMPORTED
    assert storage.image.read_bytes() == RAW
    assert storage.image.stat().st_blocks * 512 < len(RAW) / 4


async def test_the_limit_applies_to_what_the_guest_sees(storage: Storage) -> None:
    storage.upload.write_bytes(gzip.compress(RAW))
    assert "larger than the 2 MB" in await storage.refusal(storage.upload, 2)
    storage.create("-f qcow2")
    assert "only 2 MB" in await storage.refusal(storage.upload, 2)
    assert await storage.take(storage.upload) == IMPORTED | {"format": "qcow2"}


@pytest.mark.parametrize(
    "options",
    ["-f qcow2 -F raw -b /etc/passwd", "-f qcow2 -o data_file=data", "-f qcow"],
)
async def test_an_image_cannot_refer_to_other_files(storage: Storage, options: str) -> None:
    storage.create(options)
    assert "qemu-img convert" in await storage.refusal(storage.upload)


async def test_a_path_cannot_leave_the_safe_directories(storage: Storage, tmp_path: Path) -> None:
    storage.upload.symlink_to("/etc/passwd")
    for path in (storage.upload, f"{storage.safe}/../other", f"{storage.safe}ty/image"):
        assert "RESTRICTED_DIRS" in await storage.refusal(path)
    for path in ("file:///etc/passwd", "relative", "/nul\0"):
        assert "absolute path" in await storage.refusal(path)
    storage.safe = Path("/")
    (tmp_path / "datastores/2").symlink_to("/mnt/images")
    for path in (tmp_path / "home/.ssh/key", "/mnt/images/a", "/etc/one/a", "/proc/self/environ"):
        assert "directory of OpenNebula" in await storage.refusal(path)


async def test_a_file_cannot_be_swapped_after_its_path_was_checked(storage: Storage) -> None:
    storage.upload.symlink_to("/etc/passwd")
    os.mkfifo(storage.safe / "fifo")
    for path in (storage.upload, storage.safe / "fifo"):
        with pytest.raises(Failed, match="not a regular file"):
            await Linux().examine(str(path))


async def test_a_stored_image_is_neither_replaced_nor_probed(storage: Storage) -> None:
    async with serving(b"HTTP/1.0 200 OK\r\n\r\n" + gzip.compress(RAW)) as url:
        assert await storage.take(url) == IMPORTED
    storage.create("-f qcow2")
    assert (await storage.take(storage.upload))["outcome"] == "unknown"
    assert storage.image.read_bytes() == RAW


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (b"HTTP/1.0 404 Not Found\r\n\r\n", "404"),
        (b"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\nhalf", "4 arrived"),
        (b"HTTP/1.0 302 Found\r\nLocation: file:///etc/passwd\r\n\r\n", "not allowed"),
        (b"another protocol's s3cret\r\n", "BadStatusLine"),
    ],
)
async def test_a_bad_download_stores_nothing(
    storage: Storage, response: bytes, reason: str
) -> None:
    async with serving(response) as url:
        message = await storage.refusal(url)
    assert reason in message
    assert "s3cret" not in message


@pytest.mark.parametrize(
    "name", ["127.0.0.1", "localhost", "127.1", "2130706433", "0x7f.0.0.1", "[::ffff:127.0.0.1]"]
)
async def test_loopback_is_refused_by_any_name(storage: Storage, name: str) -> None:
    storage.safe_addresses = []
    async with serving(b"HTTP/1.0 200 OK\r\n\r\n" + RAW) as url:
        assert "it is a loopback address" in await storage.refusal(url.replace("127.0.0.1", name))


@pytest.mark.parametrize(
    ("scheme", "reason"), [("http", "loopback"), ("https", "loopback"), ("ftp", "only to HTTP")]
)
async def test_a_redirect_is_checked_too(storage: Storage, scheme: str, reason: str) -> None:
    with socket.create_server(("127.0.0.2", 0)) as private:
        target = f"{scheme}://127.0.0.2:{private.getsockname()[1]}/"
        async with serving(f"HTTP/1.0 302 Found\r\nLocation: {target}\r\n\r\n".encode()) as url:
            assert reason in await storage.refusal(url)
        private.settimeout(0)
        with pytest.raises(BlockingIOError):
            private.accept()


async def test_behind_a_proxy_the_target_is_checked(
    storage: Storage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("no_proxy", "")
    with socket.create_server(("127.0.0.2", 0)) as private:
        url = f"http://127.0.0.2:{private.getsockname()[1]}/"
        async with serving(b"HTTP/1.0 200 OK\r\n\r\n" + gzip.compress(RAW)) as proxy:
            monkeypatch.setenv("http_proxy", proxy)
            assert "127.0.0.2: it is a loopback" in await storage.refusal(url)
            storage.safe_addresses = ["127.0.0.2"]
            assert await storage.take(url) == IMPORTED


async def test_only_the_leaders_copy_and_old_orders_may_use_loopback(storage: Storage) -> None:
    async with serving(b"HTTP/1.0 200 OK\r\n\r\n" + gzip.compress(RAW)) as url:
        for given, outcome in (
            (origin(url) | {"safe_addresses": []}, "failed"),
            (origin(str(storage.upload)) | {"safe_addresses": [], "fallback": url}, "done"),
            (origin(url), "done"),
        ):
            result = await storage.agent.ask({"query": "stat", "origin": given})
            assert result["outcome"] == outcome


async def test_compression_hides_no_archive_and_no_cut(storage: Storage) -> None:
    storage.upload.write_bytes(RAW)
    partitioned = bytes(450) + b"\x83\0\0\0\1\0\0\0\0\1".ljust(60, b"\0") + b"\x55\xaa"
    for content, reason in (
        (storage.run("tar", "-cz", "upload"), "no recognizable disk"),
        (gzip.compress(partitioned), "cut off"),
        (lzma.compress(RAW)[:-20], "cut off"),
    ):
        storage.upload.write_bytes(content)
        assert reason in await storage.refusal(storage.upload)


@pytest.mark.parametrize("compress", [bytes, gzip.compress])
async def test_a_cut_off_qcow2_is_refused(storage: Storage, compress) -> None:
    storage.create("-f qcow2")
    storage.run("qemu-io", "-c", "write 0 3M", "upload")
    storage.upload.write_bytes(compress(storage.upload.read_bytes()[: 1 << 20]))
    assert "cut off or damaged" in await storage.refusal(storage.upload)


async def test_snapshots_are_named_when_they_make_a_file_too_large(storage: Storage) -> None:
    storage.create("-f qcow2")
    for name in ("first", "second"):
        storage.run("qemu-io", "-c", "write 0 3M", "upload")
        storage.run("qemu-img", "snapshot", "-c", name, "upload")
    assert "has internal snapshots" in await storage.refusal(storage.upload)
    storage.run("qemu-img", "convert", "-O", "qcow2", "upload", "converted")
    assert await storage.take(storage.safe / "converted") == IMPORTED | {"format": "qcow2"}
