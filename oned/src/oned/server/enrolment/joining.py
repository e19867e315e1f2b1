"""Joins a new machine to a zone: it gets a certificate, credentials, settings and hook scripts.

Its private key is created here and never leaves. It is saved before the token is sent, so an
interrupted join can be repeated with the same token.
"""

import os
import ssl
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.base import private
from oned.base.errors import JoinError
from oned.config import ApiTlsSettings, Config, Environment, load_environment, parse_config, profile
from oned.net import pki
from oned.net.pki import ssh
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem, load_certificate, load_key, write
from oned.server import identity
from oned.server.enrolment import calls, hook_scripts, messages
from oned.server.enrolment.calls import Address
from oned.server.enrolment.tokens import Token
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage import backup, durability_note
from oned.storage.store import Store

PENDING_KEY = ".join.key"
SETTINGS_MODE = 0o640
"""oned.conf may contain passwords. Its group is the server's."""

BEFORE = ".before-join"


@dataclass(frozen=True, slots=True)
class Server:
    """The result of a join.

    Attributes:
        name: the server's name in the zone.
        kept: the new paths of files and databases that were moved aside.
        left_out: the hook scripts that were not copied, each with its reason.
    """

    name: str
    config: Config
    environment: Environment
    kept: tuple[Path, ...]
    left_out: tuple[str, ...] = ()


def join(
    address: Address, token: Token, path: Path, environ: Mapping[str, str], *, force: bool = False
) -> Server:
    """Join this machine to the token's zone. The caller must then start the server.

    Args:
        address: the CA's port.
        token: the token that was printed there.
        path: where to write oned.conf.
        environ: the server's environment.
        force: abandon another zone on this machine. Its database is renamed and kept.

    Raises:
        OnedError: the join failed. Nothing was changed, or it can be repeated.
    """
    require_writable(path, "join")
    authority = calls.find_authority(address, token.authority)
    database = load_environment(Config(), environ).var / "one.db"
    has_other = require_no_other_zone(database, authority, force=force)
    request = pki.create_request(pending_key(path))
    joined = calls.call(
        address,
        trusting(authority),
        messages.JOIN,
        messages.JoinRequest(token.secret.hex(), request),
        messages.Joined,
    )
    name = own_name(database)
    if name not in {"", joined.server} and not (has_other or force):
        path.with_name(PENDING_KEY).unlink()
        raise JoinError(
            f"this machine is {name}, the token is for {joined.server}: nothing was changed."
            f" Type the command on the machine of {joined.server}, with a new token: 'onezone"
            f" server-invite 0 {joined.server}' prints it"
        )
    # A restored copy of this zone would go on leading itself.
    owner = identity.read(database)
    is_copy = force and owner is not None and owner.configuration.voters == {owner.state.server_id}
    return settle(joined, authority, path, environ, gives_up=has_other or is_copy)


def require_writable(path: Path, command: str) -> None:
    """Raise ``JoinError`` unless ``oned COMMAND`` may write beside the oned.conf at ``path``."""
    folder = next(each for each in path.absolute().parents if each.exists())
    if not os.access(folder, os.W_OK):
        raise JoinError(f"{path.parent} cannot be written: run 'oned {command}' as root")


def require_no_other_zone(database: Path, authority: x509.Certificate, *, force: bool) -> bool:
    """Return whether ``database`` is of another zone than the CA, which needs ``force``."""
    has_other = _has_other_zone(database, pki.zone_of(authority))
    if has_other and not force:
        raise JoinError(
            f"this machine has a zone of its own, in the database {database}. To give it up, stop"
            " oned and repeat the command with --force: the database is kept under another name"
        )
    return has_other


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


def settle(
    joined: messages.Joined,
    authority: x509.Certificate,
    path: Path,
    environ: Mapping[str, str],
    *,
    gives_up: bool,
) -> Server:
    """Install what the CA sent, with oned.conf at ``path``.

    With ``gives_up``, the machine's database and CA are renamed and kept. Without it, only a CA of
    another zone is renamed.
    """
    zone_uuid = pki.zone_of(authority)
    database = load_environment(Config(), environ).var / "one.db"
    config = parse_config(joined.settings, path=path, environ=environ)
    kept = [_put_database_aside(database)] if gives_up else []
    kept += _retire_other_authority(config, "" if gives_up else zone_uuid)
    _forget_lost_database(database)
    kept += _install(joined, config, load_environment(config, environ), path.with_name(PENDING_KEY))
    environment = identity.named(config, load_environment(config, environ))
    return Server(joined.server, config, environment, tuple(kept), _left_out(joined))


def install_api_certificate(
    files: ApiTlsSettings, key: ec.EllipticCurvePrivateKey, certificate: bytes, authorities: bytes
) -> None:
    """Write the API's key, its CAs and its certificate (PEM) to where oned.conf names them."""
    write(files.key, key_pem(key), PRIVATE)
    if files.authority:
        write(files.authority, authorities, PUBLIC)
    write(files.certificate, certificate, PUBLIC)


def is_users_own(certificate: Path) -> bool:
    """Return True if the file exists, and has a certificate that no zone's CA has issued."""
    if not certificate.exists():
        return False
    return not load_certificate(certificate).issuer.rfc4514_string().startswith("CN=zone ")


def _left_out(joined: messages.Joined) -> tuple[str, ...]:
    """Return a line, with the reason, for each hook script that the join does not install."""
    return *joined.scripts.left_out, *hook_scripts.checked(joined.scripts.entries).left_out


def _has_other_zone(database: Path, zone_uuid: str) -> bool:
    owner = identity.read(database)
    return owner is not None and owner.state.zone_uuid != zone_uuid


def own_name(database: Path) -> str:
    """Return this server's name according to its database, or ""."""
    owner = identity.read(database)
    return "" if owner is None else owner.name


def _retire_other_authority(config: Config, zone_uuid: str) -> list[Path]:
    """Rename this machine's CA directory if it belongs to a zone other than ``zone_uuid``.

    The API's certificate files that this CA issued are renamed too, and so is that zone's recovery
    key, which must not be taken for the new zone's. Returns the new paths. The CA is checked by
    itself, because a restored backup may have replaced that zone's database already.
    """
    directory = config.path.with_name("ca")
    if not (directory / pki.AUTHORITY_CERTIFICATE).exists():
        return []
    former = load_certificate(directory / pki.AUTHORITY_CERTIFICATE)
    if pki.zone_of(former) == zone_uuid:
        return []
    api_files = (config.api_tls.certificate, config.api_tls.authority) if config.api_tls else ()
    issued = [
        path
        for path in api_files
        if path and path.exists() and pki.has_issued(former, load_certificate(path))
    ]
    key = filter(Path.exists, [config.path.with_name(profile.RECOVERY_KEY)])
    return [_move_aside(path) for path in dict.fromkeys((*issued, *key, directory))]


def retire_certificates(directory: Path, *, keep: str, suffix: str = BEFORE) -> list[Path]:
    """Move aside the peer certificates of all names but ``keep``, and return their new paths.

    A server derives its name from the only certificate that it has.
    """
    needed = (pki.AUTHORITY_CERTIFICATE, f"{keep}.crt")
    others = [path for path in sorted(directory.glob("*.crt")) if path.name not in needed]
    return [_move_aside(path, suffix) for path in others]


def _put_database_aside(database: Path) -> Path:
    """Lock and rename the database of another zone, and return its new path."""
    with backup.claimed(database):
        return Store.put_aside(database, foreign=True)


def _forget_lost_database(database: Path) -> None:
    """If the database is missing, delete the durability note that shows it once existed.

    By joining, the administrator accepts the loss.
    """
    if not database.exists():
        with suppress(FileNotFoundError):
            durability_note.path_of(database).unlink()


def _install(
    joined: messages.Joined, config: Config, environment: Environment, pending: Path
) -> list[Path]:
    """Write all files that the CA sent, and return the paths of the backups that this makes.

    Replaced SSH files, hook scripts, oned.conf and the certificates of other server names are
    backed up. Credentials, ``ca.crt`` and this server's own certificate and key are overwritten.
    The file ``pending`` becomes that key, and is deleted. oned.conf comes last, because nothing
    refers to the other files before.
    """
    peers = config.peer.directory
    kept = retire_certificates(peers, keep=joined.server)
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
    deposits.accept(Layout(config, environment), joined.sealing)
    path = config.path
    if path.exists() and path.read_text(encoding="utf-8", errors="replace") != joined.settings:
        kept.append(_move_aside(path))
    write(path, joined.settings.encode(), SETTINGS_MODE)
    pending.unlink()
    return kept


def _move_aside(path: Path, suffix: str = BEFORE) -> Path:
    """Rename ``path`` by appending ``suffix``, and return the new path.

    If a directory has that name, a timestamp is appended too.
    """
    aside = path.with_name(path.name + suffix)
    if aside.is_dir():  # the CA of a still earlier zone
        aside = aside.with_name(f"{aside.name}-{int(time.time())}")
    return path.replace(aside)
