"""Creates an image from a file on this machine.

The file is sent in parts, through a server, to the host that stores the datastore's images.
"""

import base64
import hashlib
import json
import os
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any, BinaryIO

from oned.agent.execution import progress
from oned.agent.formats import contents
from oned.agent.transfers.unpacking import archives
from oned.agent.transfers.unpacking.readers import Lookahead
from oned.base.errors import TemplateError
from oned.cli.client import ApiError, ClientError, UnreachableError, kind_of_status
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import is_outage
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.retry import Servers
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.status_line import StatusLine
from oned.model.calls.failures import Code, FailureKind
from oned.template import Template, types

PART_BYTES = 256 << 20
_BLOCK = 256 << 10
_ANSWER_BYTES = 4096
_POLL_SECONDS = 0.3
_MINE = (-3, -1, -1)
_LOCKED = ("4", "9", "10")
_ERROR = "5"
_DELETE = "7"


def choose(session: Session, text: str, is_required: bool) -> Template | None:
    """Parse the image template ``text``, and return it if its file can be uploaded, else None.

    An upload needs a PATH that is a readable local file, and a reachable zone that accepts uploads.
    If either is missing and ``is_required`` is set, ``CommandError`` is raised. Other failures of
    the request, such as a timeout, raise ``ClientError``. Text that cannot be parsed always gives
    None. The returned template's PATH is absolute.
    """
    try:
        template = Template.parse(text)
    except TemplateError:
        return None  # The server reports it.
    path = types.bare(template.get("PATH"))
    if not (os.access(path, os.R_OK) and Path(path).is_file()):
        if is_required:
            raise CommandError("--upload needs a PATH that is a readable file on this machine.")
        return None
    try:
        _request(session, "GET", "/upload")
    except (ApiError, UnreachableError) as error:
        if is_required:
            raise CommandError(f"Cannot upload to {session.client.endpoint}: {error}") from None
        return None
    template.set("PATH", str(Path(path).absolute()))
    return template


def create(session: Session, template: Template, datastore: int, *, unchecked: bool) -> int:
    """Create an image, upload the file at the template's PATH, and return the ID once ready.

    If the upload is refused or the import fails, this tries to delete the image. After an
    interruption the image is kept, so that the command can resume. ``unchecked`` skips the check
    for free space. SHA256 and UPLOAD_BYTES are set in ``template``.
    """
    with closing(StatusLine()) as status, Path(template.get("PATH")).open("rb") as file:
        status.show("Checking the file")
        _check_archive(file, template)
        upload = _Upload(file, template, status.show)
        servers = Servers(session, status.show)
        oid = servers.retry(lambda server: upload.allocate(server, datastore, unchecked))
        try:
            while servers.retry(lambda server: upload.send_part(server, oid)):
                pass
            while not servers.retry(lambda server: upload.is_ready(server, oid)):
                time.sleep(_POLL_SECONDS)
        except (ClientError, CommandError, KeyboardInterrupt) as error:
            if not (_is_refusal(error) and _delete(servers, oid)):
                status.close()
                echo(f"Run the command again to continue, or: oneimage delete {oid}", err=True)
            raise
    return oid


def _is_refusal(error: BaseException) -> bool:
    """Return True if ``error`` is permanent, so that resuming the upload would not help."""
    return not is_outage(error) if isinstance(error, ApiError) else isinstance(error, CommandError)


def _delete(servers: Servers, oid: int) -> bool:
    """Try to delete the image, and return True if that is accepted or it no longer exists.

    A disabled zone, for example, refuses.
    """
    try:
        servers.retry(lambda server: server.call("one.image.delete", oid, False))
    except ClientError as error:
        return isinstance(error, ApiError) and error.code == Code.NO_EXISTS
    return True


def _check_archive(file: BinaryIO, template: Template) -> None:
    """Raise ``CommandError`` if the file is a tar archive in which no single disk is selected.

    So the user is asked for --member before an OVA is uploaded. KERNEL, RAMDISK and CONTEXT images
    are not checked, nor are compressed archives or those that this machine cannot read. The host
    makes all other checks.
    """
    stream = Lookahead(file)
    kind = types.bare(template.get("TYPE")).upper()
    if kind in ("KERNEL", "RAMDISK", "CONTEXT") or not contents.is_tar(stream.peek()):
        return
    try:
        list(archives.find_disk(archives.Entry(stream, None), template.get("ARCHIVE_MEMBER"), None))
    except archives.NoSingleDisk as error:
        raise CommandError(str(error)) from None
    except Exception:  # noqa: BLE001 (this machine may lack zstd, for example)
        return


class _Upload:
    """The steps of an upload. Each can be repeated, on any server."""

    def __init__(self, file: BinaryIO, template: Template, say: Callable[[str], None]) -> None:
        """Compute the file's checksum, and set SHA256 and UPLOAD_BYTES in ``template``.

        ``say`` shows progress. A different SHA256 in the template raises ``CommandError``.
        """
        self._file = file
        self._template = template
        self._say = say
        self._length = file.seek(0, os.SEEK_END)
        self._offset: int | None = None
        self._has_allocated = False
        digest = hashlib.sha256()
        for block in self._read("Computing the checksum", 0, self._length):
            digest.update(block)
        expected = types.bare(template.get("SHA256")).lower()
        actual = digest.hexdigest()
        if expected not in ("", actual):
            raise CommandError(f"The file's SHA256 checksum is {actual}, not {expected}.")
        template.set("SHA256", actual)
        template.set("UPLOAD_BYTES", str(self._length))

    def allocate(self, server: Session, datastore: int, unchecked: bool) -> int:
        """Create the image, or find the one from an earlier attempt or command. Return its ID."""
        is_repeated = self._has_allocated
        self._has_allocated = True
        text = self._template.to_text()
        try:
            return int(server.call("one.image.allocate", text, datastore, unchecked))
        except ApiError:
            wanted = [self._template.get("NAME"), self._template.get("SHA256"), str(datastore)]
            for image in server.narrowed("one.imagepool.info", _MINE, {"NAME": wanted[:1]}):
                actual = [
                    image.findtext(path) for path in ("NAME", "TEMPLATE/SHA256", "DATASTORE_ID")
                ]
                if actual == wanted and (is_repeated or image.findtext("STATE") in _LOCKED):
                    return int(image.findtext("ID", ""))
            raise

    def send_part(self, server: Session, oid: int) -> bool:
        """Send the file's next part, if any. Return False once the image needs no more data."""
        path = f"/upload/{oid}"
        start = self._offset
        self._offset = None  # If this attempt fails, the next must ask the host for the offset.
        try:
            if start is None:
                start = int(_request(server, "GET", path)["offset"])
            if not (length := min(PART_BYTES, self._length - start)):
                return self._is_verifying(server, oid)
            body = self._read("Uploading", start, start + length)
            self._offset = _request(server, "PUT", f"{path}?offset={start}", body, length)["offset"]
        except ApiError as error:
            if error.code == HTTPStatus.GONE:
                return False
            if error.code != HTTPStatus.TOO_MANY_REQUESTS:
                raise
            self._say(f"Waiting: {error}")
            time.sleep(1)
        return True

    def _is_verifying(self, server: Session, oid: int) -> bool:
        """Return True if the host has not yet accepted the file, although all of it was sent.

        Sleep briefly before asking, and show the host's progress. If the host reports that it lacks
        data, clear the saved offset so that sending resumes.
        """
        time.sleep(_POLL_SECONDS)
        order = server.document("one.image.orders", oid)
        self._say(output := order.findtext("ORDER/OUTPUT") or "Verifying")
        # A host that loses power may lose the last data, and then waits for it again.
        self._offset = None if output.startswith("Uploading") else self._length
        return order.findtext("ORDER/ACTION") == "await-upload"

    def is_ready(self, server: Session, oid: int) -> bool:
        """Return True if the image is no longer locked. Otherwise show the import's progress.

        Raises:
            CommandError: the import failed, or the image is being deleted.
        """
        image = server.document("one.image.info", oid)
        if (state := image.findtext("STATE")) in (_ERROR, _DELETE):
            raise CommandError(image.findtext("TEMPLATE/ERROR") or f"Image {oid} was deleted.")
        if state not in _LOCKED:
            return True
        output = server.document("one.image.orders", oid).findtext("ORDER/OUTPUT") or "Importing"
        self._say(output)
        return False

    def _read(self, verb: str, start: int, end: int) -> Iterator[bytes]:
        """Yield the file's bytes from ``start`` to ``end``, showing progress labelled ``verb``."""
        while start < end:
            try:
                block = os.pread(self._file.fileno(), min(_BLOCK, end - start), start)
            except OSError as error:
                raise CommandError(f"Cannot read {self._file.name}: {error.strerror}") from None
            if not block:
                raise CommandError(f"{self._file.name} became shorter while it was read.")
            yield block
            start += len(block)
            self._say(progress.line(verb, start, self._length))


def _request(
    server: Session, method: str, path: str, body: Iterable[bytes] | None = None, length: int = 0
) -> Any:
    """Send an authenticated HTTP request, and return its parsed JSON answer.

    A refusal or status 429 raises ``ApiError``, with the HTTP status as its code. Other failures
    raise ``ClientError``.
    """
    token = base64.b64encode(server.client.session.encode()).decode()
    headers = {"Authorization": f"Basic {token}", "Content-Length": str(length)}
    with server.client.answer(method, path, body, headers) as response:
        status = response.status
        text = response.read(_ANSWER_BYTES).decode(errors="replace").strip()
    if status == HTTPStatus.OK:
        with suppress(ValueError):
            return json.loads(text)
    if (
        status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE
    ):  # The next attempt asks for the offset.
        raise ClientError(text, kind=FailureKind.TRANSIENT)
    kind = kind_of_status(response)
    if kind is not FailureKind.REFUSED and status != HTTPStatus.TOO_MANY_REQUESTS:
        raise ClientError(text, kind=kind)
    raise ApiError(text or f"HTTP status {status}", status, kind=kind)
