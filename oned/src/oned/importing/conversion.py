"""Runs an import of an OpenNebula database, and produces a report and a converted database."""

import hashlib
import json
import sqlite3
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

from oned.config import Config
from oned.config.settings import ENCRYPTED_SUFFIX
from oned.importing import drivers, key_check, settings, steps, versions
from oned.importing.findings import Finding, Report, Severity, Status
from oned.importing.scratch import Scratch
from oned.importing.sources import files, mysql_server
from oned.importing.sources.mysql_server import Server
from oned.importing.staging import SourceError, Staging
from oned.importing.workspace import Progress, Workspace
from oned.model.federation import membership
from oned.model.pools.encryption import AttributeCipher
from oned.storage import locations
from oned.storage.engine import translated
from oned.template import Template

_MYSQL = ("mysql://", "mariadb://")
_DIGEST_DIGITS = 16


@dataclass(frozen=True, slots=True)
class Request:
    """What to import.

    Attributes:
        source: a path or URL; empty for the DB of ``old_config``.
        one_key: the old daemon's key; empty if it is not given.
        password: for MySQL; None for that of ``old_config``.
        config: the settings of the new zone.
    """

    source: str = ""
    one_key: str = field(default="", repr=False)
    password: str | None = field(default=None, repr=False)
    old_config: Path | None = None
    keeps_unsupported: bool = False
    config: Config = field(default_factory=Config)


@dataclass(frozen=True, slots=True)
class Result:
    """A converted zone. It is usable only if the report's status is READY."""

    report: Report
    database: Scratch


@contextmanager
def convert(
    request: Request, scratch: Path, progress: Progress = lambda *_: None
) -> Iterator[Result]:
    """Convert the source, and yield the report and the database, which is closed on exit.

    All files are created in the empty directory ``scratch``, which the caller deletes.

    Raises:
        OnedError: the source cannot be read, is incomplete, or has an unsupported version.
    """
    attributes, old = settings.load(request.old_config) if request.old_config else (None, None)
    place = settings.place(attributes) if attributes else None
    source = _source(request, old)
    cipher = AttributeCipher(request.one_key) if request.one_key else None
    try:
        with ExitStack() as stack:
            try:
                staging = _stage(source, scratch, stack, progress)
                version = versions.check(staging)
            except SourceError as error:
                raise SourceError(f"{source}: {error}") from None
            target = stack.enter_context(closing(Scratch(scratch / "zone.db", cipher)))
            paths = _encrypted_paths(attributes) if attributes else key_check.OF_OPENNEBULA
            space = Workspace(
                *(staging, target),
                version=versions.number(version),
                config=old or request.config,
                keys=key_check.KeyCheck(cipher, paths),
                now=int(time.time()),
                progress=progress,
            )
            steps.run(space, version, place)
            if attributes is None or old is None:
                space.findings.append(settings.not_given())
            else:
                space.findings += settings.compare(attributes, old, request.config)
            if request.old_config:
                space.findings += drivers.compare(space, request.old_config)
            yield Result(_report(space, request, str(source), version), target)
    except sqlite3.OperationalError as error:
        raise translated(error, f"convert the database in {scratch}") from error


def _encrypted_paths(attributes: Template) -> dict[str, tuple[str, ...]]:
    """Return the attributes that the old oned.conf encrypts, by resource, without our defaults."""
    return {
        name.removesuffix(ENCRYPTED_SUFFIX): tuple(map(str, attributes.values(name)))
        for name in attributes.names()
        if name.endswith(ENCRYPTED_SUFFIX)
    }


def _source(request: Request, old: Config | None) -> Server | str:
    """Return the MySQL server, or the path or URL of the file, to import from.

    If the request names none, use the MySQL settings in ``old``, the old oned.conf. Raise
    ``SourceError`` if there is no valid source.
    """
    is_in_mysql = old is not None and old.database.backend == "mysql"
    password = old.database.password if old and is_in_mysql else ""
    password = password if request.password is None else request.password
    if request.source.lower().startswith(_MYSQL):
        return Server.parse(request.source, password)
    if "@" in request.source and "://" in request.source.partition("@")[0][:16]:
        raise SourceError("only a mysql:// URL names a user")
    if request.source:
        return request.source
    if old and is_in_mysql:
        return Server.of(old.database, password)
    raise SourceError("name the source: an SQLite file, a dump, or mysql://USER@HOST/DATABASE")


def _stage(source: Server | str, scratch: Path, stack: ExitStack, progress: Progress) -> Staging:
    """Copy the source's rows into a staging database in ``scratch``, which ``stack`` closes.

    A remote file is downloaded first.
    """
    numbers = count()

    def new_staging() -> Staging:
        """Create an empty staging database in ``scratch``, which ``stack`` closes."""
        return stack.enter_context(closing(Staging(scratch / f"rows-{next(numbers)}.db")))

    progress("source", 0, 0)
    if isinstance(source, Server):
        mysql_server.read(source, staging := new_staging())
        return staging
    place = locations.place(source)
    path = scratch / "download"
    if isinstance(place, locations.Directory):
        path = place.path
    else:
        place.fetch(path)
    try:
        return files.read(path, scratch, new_staging, lambda done: progress("MB", done >> 20, 0))
    except OSError as error:
        raise SourceError(error.strerror or str(error)) from None


def _report(space: Workspace, request: Request, source: str, version: str) -> Report:
    """Build the import's report from the problems and object counts that ``space`` has collected.

    The status is REFUSED if there is an error, or an unsupported object while
    ``request.keeps_unsupported`` is off. Otherwise it is READY.
    """
    findings = sorted(dict.fromkeys([*space.findings, *space.keys.findings()]), key=Finding.order)
    allowed = {Severity.NOTE, *([Severity.UNSUPPORTED] if request.keeps_unsupported else [])}
    is_ready = all(finding.severity in allowed for finding in findings)
    digest = hashlib.sha256(space.staging.digest())
    digest.update(json.dumps([findings, request.keeps_unsupported]).encode())
    return Report(
        status=Status.READY if is_ready else Status.REFUSED,
        digest=digest.hexdigest()[:_DIGEST_DIGITS],
        source=source,
        version=version,
        objects=dict(sorted(space.counts.items())),
        findings=findings,
        zone_id=membership.zone_id(space.target),
    )
