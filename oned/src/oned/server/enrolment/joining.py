"""Installs what a joining machine gets: a certificate, credentials, settings and hook scripts.

Its private key is created here and never leaves. It is saved before the token is sent, so an
interrupted join can be repeated with the same token.
"""

import os
import ssl
import time
from contextlib import suppress
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base import private
from oned.base.errors import JoinError, PeerError
from oned.net import pki
from oned.net.pki import ssh
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem, load_certificate, load_key, write
from oned.server.enrolment import calls, hook_scripts, messages
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage import backup, durability_note
from oned.storage.sealed import keys
from oned.storage.store import Store

PENDING_KEY = ".join.key"
SETTINGS_MODE = 0o640
"""oned.conf may contain passwords. Its group is the server's."""

BEFORE = ".before-join"


def require_writable(path: Path, command: str) -> None:
    """Raise ``JoinError`` unless ``oned COMMAND`` may write beside the oned.conf at ``path``."""
    folder = next(each for each in path.absolute().parents if each.exists())
    if not os.access(folder, os.W_OK):
        raise JoinError(f"{path.parent} cannot be written: run 'oned {command}' as root")


def pending_key(
    path: Path, present: ec.EllipticCurvePrivateKey | None = None
) -> ec.EllipticCurvePrivateKey:
    """Return the key of the join in progress, after saving ``present`` or a new one if needed."""
    pending = path.with_name(PENDING_KEY)
    if not pending.exists():
        write(pending, key_pem(present or pki.create_key()), PRIVATE)
    return load_key(pending)


def trusting(authority: x509.Certificate) -> ssl.SSLContext:
    """Return a client context for the CA's port that trusts only ``authority``."""
    return calls.trusting(authority.public_bytes(serialization.Encoding.PEM).decode())


def issuing_zone(certificate: Path) -> str:
    """Return the UUID of the zone whose CA has issued the certificate in this file, or ""."""
    with suppress(PeerError):
        prefix, _, zone = load_certificate(certificate).issuer.rfc4514_string().partition(" ")
        return zone if prefix == "CN=zone" else ""
    return ""


def left_out(joined: messages.Joined) -> tuple[str, ...]:
    """Return a line, with the reason, for each hook script that the join does not install."""
    return *joined.scripts.left_out, *hook_scripts.checked(joined.scripts.entries).left_out


def retire_authority(etc: Path) -> list[Path]:
    """Rename the CA's directory in ``etc`` and its zone's backup keys; return the new paths."""
    paths = (etc / name for name in (keys.LOOSE_RECOVERY_KEY, keys.FOLDER, "ca"))
    return [_move_aside(path) for path in paths if path.exists()]


def retire_certificates(directory: Path, *, keep: str, suffix: str = BEFORE) -> list[Path]:
    """Move aside the peer certificates of all names but ``keep``, and return their new paths.

    A server derives its name from the only certificate that it has.
    """
    needed = (pki.AUTHORITY_CERTIFICATE, f"{keep}.crt")
    others = [path for path in sorted(directory.glob("*.crt")) if path.name not in needed]
    return [_move_aside(path, suffix) for path in others]


def retire_database(database: Path) -> Path:
    """Lock and rename a database, and return its new path. A leader must send the next one."""
    with backup.claimed(database):
        return Store.put_aside(database, foreign=True)


def install(
    joined: messages.Joined, machine: Layout, api_key: ec.EllipticCurvePrivateKey
) -> list[Path]:
    """Write all files that the CA sent, and return the paths of the backups that this makes.

    Replaced SSH files, hook scripts, oned.conf and the certificates of other servers and zones are
    backed up, and so is another ``one_key``. Other credentials, ``ca.crt`` and this server's own
    certificate and key are overwritten. The pending key becomes that key. ``api_key`` is that of
    the API's certificate, if one was sent. oned.conf comes last, because nothing refers to the
    other files before.
    """
    config = machine.config
    environment = machine.environment
    pending = config.path.with_name(PENDING_KEY)
    peers = config.peer.directory
    kept = _retire_keys(machine, joined.credentials.get(environment.key_file.name, ""))
    kept += retire_certificates(peers, keep=joined.server)
    write(peers / pki.AUTHORITY_CERTIFICATE, joined.authorities.encode(), PUBLIC)
    write(peers / f"{joined.server}.key", pending.read_bytes(), PRIVATE)
    write(peers / f"{joined.server}.crt", joined.certificate.encode(), PUBLIC)
    for name, text in joined.credentials.items():
        place = environment.auth_file
        if name != "one_auth":
            place = environment.auth_file.with_name(os.path.basename(name))  # noqa: PTH119
        write(place, text.encode(), PRIVATE)
    private.give_back_credentials(environment.var)
    kept += ssh.install(environment.ssh_directory, joined.ssh, backup_suffix=BEFORE)
    kept += hook_scripts.install(environment.var, joined.scripts, backup_suffix=BEFORE)[1]
    deposits.accept(machine, joined.sealing)
    tls = config.api_tls
    zone = issuing_zone(peers / pki.AUTHORITY_CERTIFICATE)
    for file in filter(None, (tls.authority, tls.certificate)):
        if issuing_zone(file) not in ("", zone):
            kept.append(_move_aside(file))
    if joined.api_certificate and (issuing_zone(tls.certificate) or not tls.certificate.exists()):
        write(tls.key, key_pem(api_key), PRIVATE)
        if tls.authority:
            write(tls.authority, joined.authorities.encode(), PUBLIC)
        write(tls.certificate, joined.api_certificate.encode(), PUBLIC)
    database = environment.var / "one.db"
    if not (database.exists() or Store.others_vote(database)):  # A join accepts its loss.
        durability_note.path_of(database).unlink(missing_ok=True)
    path = config.path
    if path.exists() and (former := path.read_bytes()) != joined.settings.encode():
        kept.append(path.with_name(path.name + BEFORE))
        write(kept[-1], former, SETTINGS_MODE)
    write(path, joined.settings.encode(), SETTINGS_MODE)
    pending.unlink()
    return kept


def _retire_keys(machine: Layout, one_key: str) -> list[Path]:
    """If the machine has another ``one_key``, rename that and its sealing key; return the paths.

    The former zone's backups may open only with its one_key, and this zone's must not be sealed for
    its recovery key.
    """
    file = machine.environment.key_file
    if not (one_key and file.is_file()) or file.read_bytes().strip() == one_key.encode().strip():
        return []
    paths = filter(Path.exists, (machine.etc / keys.FOLDER, file))
    return [_move_aside(path, f"{BEFORE}-{int(time.time())}") for path in paths]


def _move_aside(path: Path, suffix: str = BEFORE) -> Path:
    """Rename ``path`` by appending ``suffix``, and return the new path.

    If a directory has that name, a timestamp is appended too.
    """
    aside = path.with_name(path.name + suffix)
    if aside.is_dir():  # the CA of a still earlier zone
        aside = aside.with_name(f"{aside.name}-{int(time.time())}")
    return path.replace(aside)
