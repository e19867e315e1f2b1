"""Where backups are kept: files of a directory (``file:``) or objects of a bucket (``s3:``).

S3 credentials come from the standard ``AWS_*`` variables, and never appear in messages.

A *place* is one file or folder of either kind. Failed operations raise ``StorageError``.
"""

import os
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path, PurePosixPath
from typing import Any, Protocol
from urllib.parse import unquote, urlsplit

lazy import obstore
lazy from obstore.exceptions import GenericError, PermissionDeniedError, UnauthenticatedError
lazy from obstore.store import S3Store

from oned.agent.trust import client_context
from oned.base.errors import StorageError
from oned.storage.engine import replacing, sync_path, translated
from oned.storage.web_identity import VARIABLES, WebIdentity, check_region

SUFFIX = ".bck"
PART_BYTES = 8 * 2**20
"""The part size of multipart uploads. A few parts are in memory at a time."""

PARTS_AT_ONCE = 2
LISTED_MAX = 10_000
"""The most backups that a listing shows."""

LEFT_OVER_SECONDS = 86400
"""A temporary file of this age was left by a killed writer."""

_RETRIES = 4
_REQUEST_SECONDS = 60
_RETRY_SECONDS = 120
_DEFAULT_REGION = "us-east-1"
_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
_REFUSED = "the store denies access: check the keys, their permissions and the region"


@dataclass(frozen=True, slots=True)
class Stored:
    """One backup in a listing.

    Attributes:
        location: its URL.
        size: in bytes.
        modified: when it was stored.
    """

    location: str
    size: int
    modified: datetime


class Place(Protocol):
    """A file or folder, in a directory or a bucket."""

    def put(self, path: Path, *, replace: bool) -> None:
        """Copy the local file ``path`` to this place atomically.

        Overwrite a file only with ``replace``.
        """
        ...

    def fetch(self, path: Path) -> None:
        """Copy the file at this place to the local ``path``."""
        ...

    def delete(self) -> None:
        """Delete the file. It is not an error if it does not exist."""
        ...

    def listed(self) -> list[Stored]:
        """List the backups in this folder, oldest first."""
        ...

    def below(self, name: str) -> Place:
        """Return the place of the file or folder ``name`` in this folder. It need not exist."""
        ...

    def files(self) -> list[str]:
        """The names of all files in this folder; none if it does not exist."""
        ...

    def files_after(self, name: str) -> list[str]:
        """Return the names of this folder's files that sort after ``name``.

        It must have no subfolders.
        """
        ...

    def folders(self) -> list[str]:
        """The names of the folders in this folder."""
        ...


def place(location: str, environ: Mapping[str, str] | None = None) -> Place:
    """Return the place that a URL or a path names.

    Raises:
        StorageError: the URL is malformed, or its scheme is unknown.
    """
    scheme, separator, _ = location.partition("://")
    if not separator:
        return Directory(Path(location))
    try:
        url = urlsplit(location)
    except ValueError as error:
        raise StorageError(f"{location}: {error}") from None
    if scheme == "file":
        if url.netloc not in ("", "localhost") or not url.path.startswith("/"):
            raise StorageError(f"{location}: a file is given as file:///directory/name{SUFFIX}")
        return Directory(Path(unquote(url.path)))
    if scheme == "s3":
        if not url.netloc or url.query or url.fragment:
            raise StorageError(f"{location}: an object is given as s3://bucket/folder/name{SUFFIX}")
        given = dict(os.environ if environ is None else environ)
        return Bucket(url.netloc, unquote(url.path).strip("/"), given)
    raise StorageError(f"{location}: give a path, file:///… or s3://bucket/…")


@dataclass(frozen=True, slots=True)
class Directory:
    """A path on this machine."""

    path: Path

    def put(self, path: Path, *, replace: bool) -> None:
        """Copy the file ``path`` to this place atomically. Overwrite a file only with ``replace``.

        Missing parent directories are created. Storing a ``.bck`` file also deletes old temporary
        files beside it.
        """
        target = self.path
        if target.exists() and not replace:
            raise StorageError(f"{target} exists: choose another name, or -f replaces it")
        try:
            target.parent.mkdir(parents=True, exist_ok=True)
            if target.suffix == SUFFIX:
                _sweep(target.parent)
            with replacing(target) as temporary:
                shutil.copyfile(path, temporary)
        except OSError as error:
            raise translated(error, f"write the backup {target}") from error

    def fetch(self, path: Path) -> None:
        """Copy the file at this place to ``path``."""
        if not self.path.is_file():
            raise StorageError(f"there is no backup {self.path}")
        try:
            shutil.copyfile(self.path, path)
        except OSError as error:
            raise translated(error, f"read the backup {self.path}") from error

    def delete(self) -> None:
        """Delete the file at this place, if it exists, and sync its directory."""
        try:
            self.path.unlink(missing_ok=True)
            if self.path.parent.is_dir():
                sync_path(self.path.parent)
        except OSError as error:
            raise translated(error, f"delete the backup {self.path}") from error

    def listed(self) -> list[Stored]:
        """Return the newest ``LISTED_MAX`` backups (``*.bck``) in this directory, oldest first."""
        try:
            backups = [
                Stored(file.as_uri(), stat.st_size, datetime.fromtimestamp(stat.st_mtime, UTC))
                for file in self.path.absolute().glob(f"*{SUFFIX}")
                if not file.name.startswith(".") and file.is_file() and (stat := file.stat())
            ]
        except OSError as error:
            raise translated(error, f"list {self.path}") from error
        return _bounded(backups)

    def below(self, name: str) -> Directory:
        """Return the place of the entry ``name`` in this directory. It need not exist."""
        return Directory(self.path / name)

    def files(self) -> list[str]:
        """Return the names of the files in this directory, or [] if it does not exist."""
        return self._names(are_folders=False) if self.path.is_dir() else []

    def files_after(self, name: str) -> list[str]:
        """Return the names of this directory's files that sort after ``name``."""
        return [each for each in self.files() if each > name]

    def folders(self) -> list[str]:
        """Return the names of this directory's subdirectories."""
        return self._names(are_folders=True)

    def _names(self, *, are_folders: bool) -> list[str]:
        """Return the names of the subdirectories if ``are_folders``, and else of all other
        entries.
        """
        try:
            with os.scandir(self.path) as entries:
                return [entry.name for entry in entries if entry.is_dir() == are_folders]
        except OSError as error:
            raise translated(error, f"list {self.path}") from error


@dataclass(frozen=True, slots=True)
class Bucket:
    """A key in an S3-compatible store. Uses path-style requests, which all stores support."""

    bucket: str
    key: str
    environ: Mapping[str, str]
    _client: list[Any] = field(default_factory=list, compare=False)
    """Created on first use and shared with the places ``below``, so that connections are reused."""

    def __repr__(self) -> str:
        return f"Bucket({self._url(self.key)!r})"

    def put(self, path: Path, *, replace: bool) -> None:
        """Upload the file ``path`` to this key. Overwrite an object only with ``replace``.

        If the stored object has another size than the file, it is deleted and ``StorageError`` is
        raised.
        """
        store = self._store()
        if not replace and self._size(store) is not None:
            raise StorageError(f"{self._url(self.key)} exists: choose another name, or -f")
        size = path.stat().st_size
        with self._translated("store"):
            self._upload(store, path)
        stored = self._size(store)
        if stored != size:
            self.delete()
            raise StorageError(
                f"{self._url(self.key)} has {stored or 0} bytes after {size} were stored"
            )

    def _upload(self, store: S3Store, path: Path) -> None:
        """Upload a file. If the store calls that a bad request, try again with checksums.

        A bucket with Object Lock demands them, and some other stores refuse them. If they help,
        the shared client sends them from then on.
        """

        def send(client: S3Store) -> None:
            obstore.put(
                client, self.key, path, chunk_size=PART_BYTES, max_concurrency=PARTS_AT_ONCE
            )

        try:
            send(store)
        except GenericError as error:
            if "400 Bad Request" not in str(error) or "checksum_algorithm" in store.config:
                raise
            summing = self._connect(checksum_algorithm="SHA256")
            send(summing)
            self._client[:] = [summing]

    def fetch(self, path: Path) -> None:
        """Download this object to ``path``.

        Raise ``StorageError`` if it is incomplete or changes meanwhile.
        """
        store = self._store()
        written = 0
        with self._translated("read"):
            before = obstore.head(store, self.key)
            # Fetch in parts, because a single request for a large file would time out.
            with path.open("wb") as out:
                while written < before["size"]:
                    length = min(PART_BYTES, before["size"] - written)
                    block = obstore.get_range(store, self.key, start=written, length=length)
                    written += out.write(block)
                    if len(block) != length:
                        break
            after = obstore.head(store, self.key)
        if (written, before["e_tag"]) != (after["size"], after["e_tag"]):
            raise StorageError(f"{self._url(self.key)} did not arrive whole: try again")

    def delete(self) -> None:
        """Delete the object with this key, if it exists."""
        # S3 does not fail for a missing key, so "not found" means the bucket or the user.
        with self._translated("delete"):
            obstore.delete(self._store(), self.key)

    def listed(self) -> list[Stored]:
        """Return the newest ``LISTED_MAX`` backups (``*.bck``) directly under this key, oldest
        first.
        """
        with self._translated("list"):
            backups = [
                Stored(self._url(metadata["path"]), metadata["size"], metadata["last_modified"])
                for part in obstore.list(self._store(), prefix=self.key or None)
                for metadata in part
                if str(PurePosixPath(metadata["path"]).parent) in (self.key, self.key or ".")
                and metadata["path"].endswith(SUFFIX)
            ]
        return _bounded(backups)

    def below(self, name: str) -> Bucket:
        """Return the place with the key ``<this key>/<name>``, which shares this S3 client."""
        return Bucket(self.bucket, f"{self.key}/{name}".lstrip("/"), self.environ, self._client)

    def files(self) -> list[str]:
        """Return the names, without their folder, of the objects directly under this key."""
        return [PurePosixPath(each["path"]).name for each in self._listing()["objects"]]

    def files_after(self, name: str) -> list[str]:
        """Return the names of this folder's objects that sort after ``name``.

        It must have no subfolders.
        """
        with self._translated("list"):
            objects = obstore.list(self._store(), self.key, offset=f"{self.key}/{name}").collect()
        return [PurePosixPath(metadata["path"]).name for metadata in objects]

    def folders(self) -> list[str]:
        """Return the names of the folders (common prefixes) directly under this key."""
        return [PurePosixPath(each).name for each in self._listing()["common_prefixes"]]

    def _listing(self) -> Any:
        """Return S3's listing of the ``objects`` and ``common_prefixes`` directly under this
        key.
        """
        with self._translated("list"):
            return obstore.list_with_delimiter(self._store(), prefix=self.key or None)

    def _size(self, store: S3Store) -> int | None:
        """Return the size of this object in bytes, or None if it does not exist."""
        try:
            with self._translated("look at", may_be_missing=True):
                return int(obstore.head(store, self.key)["size"])
        except FileNotFoundError:
            return None

    def _store(self) -> S3Store:
        """Return the shared S3 client, creating it on first use."""
        if not self._client:
            self._client.append(self._connect())
        store: S3Store = self._client[0]
        return store

    def _connect(self, **more: str) -> S3Store:
        """Build an S3 client with the region, endpoint, CA and credentials from the ``AWS_*``
        variables, and ``more`` settings.
        """
        given = self.environ
        region = given.get("AWS_REGION") or given.get("AWS_DEFAULT_REGION") or _DEFAULT_REGION
        credentials = self._credentials(region)
        endpoint = given.get("AWS_ENDPOINT_URL_S3") or given.get("AWS_ENDPOINT_URL", "")
        client: Any = {
            "allow_http": endpoint.startswith("http://"),
            "timeout": timedelta(seconds=_REQUEST_SECONDS),
        }
        if given.get("AWS_CA_BUNDLE"):
            try:
                client_context(given["AWS_CA_BUNDLE"])  # Its error names the file and the cause.
                client["root_certificate"] = Path(given["AWS_CA_BUNDLE"]).read_bytes()
            except OSError as error:
                raise StorageError(f"AWS_CA_BUNDLE cannot be read: {error.strerror}") from None
        settings: dict[str, Any] = {
            **credentials,
            **more,
            "region": region,
            "virtual_hosted_style_request": False,
            # Not every store has the bulk request (POST /?delete).
            "disable_bulk_delete": True,
        }
        if endpoint:
            settings["endpoint"] = endpoint
        else:
            check_region(region)
        retries: Any = {
            "max_retries": _RETRIES,
            "retry_timeout": timedelta(seconds=_RETRY_SECONDS),
        }
        with self._translated("reach"):
            return S3Store(self.bucket, client_options=client, retry_config=retries, **settings)

    def credential_variables(self) -> tuple[str, ...]:
        """Return the names of the environment variables that supply the credentials.

        These are the static keys if either is set, and otherwise those of a web identity. Raises
        ``StorageError`` if one of them is missing.
        """
        environ = self.environ
        needed = next((names for names in (_KEYS, VARIABLES) if any(map(environ.get, names))), None)
        if needed is None:
            raise StorageError(
                f"s3://{self.bucket} needs {' and '.join(_KEYS)} set, or {' and '.join(VARIABLES)}"
            )
        if missing := [name for name in needed if not environ.get(name)]:
            raise StorageError(f"s3://{self.bucket} needs {missing[0]} set")
        return needed

    def _credentials(self, region: str) -> dict[str, Any]:
        """Return the ``S3Store`` arguments with static keys, or with a web identity provider.

        Raises ``StorageError`` if neither is configured, because obstore would then ask a metadata
        address.
        """
        given = self.environ
        if self.credential_variables() is VARIABLES:
            return {"credential_provider": WebIdentity(given, region)}
        names = (*_KEYS, "AWS_SESSION_TOKEN")
        return {name.removeprefix("AWS_").lower(): given[name] for name in names if given.get(name)}

    def _url(self, key: str) -> str:
        """Return the ``s3://`` URL of ``key`` in this bucket."""
        return f"s3://{self.bucket}/{key}"

    def _translated(self, doing: str, *, may_be_missing: bool = False) -> _Translated:
        """Return a context manager that raises errors as ``StorageError``: "cannot <doing> <URL>:
        ...".

        With ``may_be_missing``, a ``FileNotFoundError`` passes through unchanged.
        """
        what = f"cannot {doing} {self._url(self.key)}"
        return _Translated(what, self._client, may_be_missing=may_be_missing)


class _Translated:
    """Converts the S3 client's exceptions into a one-line ``StorageError`` without the request."""

    def __init__(self, what: str, clients: list[S3Store], *, may_be_missing: bool) -> None:
        """Set up the conversion of errors into a ``StorageError`` whose message begins with
        ``what``.

        A failure of the ``clients`` to get credentials is preferred as the reason. With
        ``may_be_missing``, a ``FileNotFoundError`` passes through unchanged.
        """
        self._may_be_missing = may_be_missing
        self._what = what
        self._clients = clients

    def __enter__(self) -> None:
        return None

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        """Raise the block's exception as a one-line ``StorageError`` without credentials.

        A ``StorageError`` passes through unchanged, as does a ``FileNotFoundError`` with
        ``may_be_missing``.
        """
        if error is None or not isinstance(error, Exception) or isinstance(error, StorageError):
            return
        if isinstance(error, FileNotFoundError) and self._may_be_missing:
            return
        for identity in (client.credential_provider for client in self._clients):
            if isinstance(identity, WebIdentity) and identity.failure:
                raise StorageError(f"{self._what}: {identity.failure}") from None
        reasons: dict[type[Exception], str] = {
            FileNotFoundError: "there is no such backup, bucket or user",
            PermissionDeniedError: _REFUSED,
            UnauthenticatedError: _REFUSED,
        }
        text = next(
            (text for error_type, text in reasons.items() if isinstance(error, error_type)), None
        )
        raise StorageError(f"{self._what}: {text or _reason(error)}") from None


_REASON_CHARACTERS = 300


def _reason(error: Exception) -> str:
    """Return the first line of an error, which has no headers and therefore no credentials."""
    line = str(error).strip().splitlines()[:1]
    return f"{type(error).__name__}: {(line or [''])[0][:_REASON_CHARACTERS]}"


def _bounded(found: list[Stored]) -> list[Stored]:
    """Return the newest ``LISTED_MAX`` backups, oldest first."""
    return sorted(found, key=lambda each: each.modified)[-LISTED_MAX:]


def _sweep(folder: Path) -> None:
    """Delete the temporary backup files in ``folder`` that are older than ``LEFT_OVER_SECONDS``.

    Killed commands leave them behind, and they would fill the disk.
    """
    for temporary in folder.glob(f".*{SUFFIX}.????????"):
        with suppress(FileNotFoundError):
            if time.time() - temporary.stat().st_mtime > LEFT_OVER_SECONDS:
                temporary.unlink()
