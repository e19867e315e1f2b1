"""Imports of hostile paths, files and URLs, on the real file system."""

import asyncio
import bz2
import gzip
import lzma
import os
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

    async def take(self, source: object, size_mb: int = 3) -> Result:
        given = origin(str(source), str(self.safe))
        order = Subject().order("import", path=str(self.image), origin=given, size_mb=size_mb)
        return await self.agent.run(order, print)

    async def refusal(self, source: object, size_mb: int = 3) -> str:
        result = await self.take(source, size_mb)
        assert result["outcome"] == "failed"
        assert not list(self.image.parent.iterdir())
        return result["message"]

    def create(self, options: str) -> None:
        subprocess.check_output(f"qemu-img create {options} upload 3M".split(), cwd=self.safe)


@pytest.fixture
async def storage(tmp_path: Path) -> Storage:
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
    ["-f qcow2 -F raw -b /etc/passwd", "-f qcow2 -o data_file=data", "-f qcow", "-f vmdk"],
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
        (b"HTTP/1.0 302 Found\r\nLocation: http://169.254.0.1/\r\n\r\n", "link-local"),
        (b"HTTP/1.0 302 Found\r\nLocation: http://100.100.100.200/\r\n\r\n", "metadata"),
        (b"another protocol's s3cret\r\n", "BadStatusLine"),
    ],
)
async def test_a_bad_download_stores_nothing(
    storage: Storage, response: bytes, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("no_proxy", "*")
    async with serving(response) as url:
        message = await storage.refusal(url)
    assert reason in message
    assert "s3cret" not in message
