"""Installs the keys, settings and scripts in the manifest of a sealed (encrypted) backup.

A machine that is a server of the backup's zone keeps its own files, which may be newer: a restore
must not bring back a key that was replaced after a leak. Any other machine gets the backup's. It
becomes a server of the zone only with its certificate, so an interrupted restore can be repeated.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from cryptography import x509
from msgspec.structs import replace

from oned.base import textfiles
from oned.base.errors import JoinError, OnedError, StorageError
from oned.config import Config, environment_file, for_member, load_environment, parse_config
from oned.net import pki
from oned.net.endpoint import is_own, located
from oned.net.pki.files import PRIVATE
from oned.server import stored_settings
from oned.server.installation.network import observe_interfaces
from oned.server.installation.settings import with_own_interfaces
from oned.server.sealing import adapting, deposits, layout
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements, content_of
from oned.storage.archive import local_log
from oned.storage.sealed import keys
from oned.storage.sealed.backups import File, Manifest


def is_server_of(machine: Layout, manifest: Manifest) -> bool:
    """Whether this machine is a server of the zone that sealed the backup."""
    with suppress(OnedError):
        if machine.config.federation.solo:
            database = machine.environment.var / "one.db"
            if not database.exists():
                return False
            with local_log.opened(database) as log:
                return log.name.origin == manifest.origin
        certificate = machine.folders["peers"] / f"{machine.environment.server_name}.crt"
        return pki.identity(certificate).zone_uuid == manifest.zone_uuid
    return False


def adapt(
    manifest: Manifest, config_path: Path, environ: Mapping[str, str], notes: list[str]
) -> Layout:
    """Rewrite the manifest's settings for this machine, and return the layout that they describe.

    ``manifest.files`` is changed in place, and messages for the user are appended to ``notes``.

    Raises:
        OnedError: the backup has no valid oned.conf.
    """
    files = manifest.files
    if layout.SETTINGS not in files:
        raise StorageError("the backup has no oned.conf: 'onedb unseal' shows what it has")

    def read_layout() -> Layout:
        """Parse the manifest's current oned.conf and oned.env, and return their file layout."""
        variables = environment_file.parse(_text(files.get(layout.VARIABLES)))[0]
        variables = environment_file.merged(variables, environ)
        config = parse_config(_text(files[layout.SETTINGS]), path=config_path, environ=variables)
        return Layout(config, load_environment(config, variables))

    def rewrite(name: str, text: str) -> None:
        """Replace the content of the manifest's file ``name``, if it has one."""
        if name in files and text != _text(files[name]):
            files[name] = replace(files[name], content=text.encode())

    own = File(content_of(config_path.with_name(environment_file.NAME)) or b"")
    restored = _text(files.get(layout.VARIABLES))
    rewrite(layout.VARIABLES, adapting.merge_variables(restored, _text(own)))
    peers = read_layout().config.peer.directory
    if peers.is_relative_to(manifest.etc):
        moves = {str(peers): str(config_path.parent / peers.relative_to(manifest.etc))}
        rewrite(layout.SETTINGS, adapting.move_paths(_text(files[layout.SETTINGS]), moves))
    machine = read_layout()
    moves = {former: str(machine.path(name)) for former, name in manifest.named.items()}
    ldap_file = manifest.named.get(str(machine.config.ldap_file), "etc/auth/ldap_auth.conf")
    for name in (layout.SETTINGS, layout.VARIABLES, ldap_file):
        rewrite(name, adapting.move_paths(_text(files.get(name)), moves))

    def address_for(former: str) -> str:
        """Return the listen address ``former`` if it works here, or else this machine's address.

        A replacement is reported in ``notes``.
        """
        if former in ("0.0.0.0", "::") or is_own(former):  # noqa: S104
            return former
        anywhere = Config(listen_address="::") if ":" in former else Config()
        host = urlsplit(located(machine.environment, anywhere).server_endpoint).hostname or former
        notes.append(f"LISTEN_ADDRESS {former} is not this machine's, and is now {host}.")
        return host

    settings = adapting.move_listeners(_text(files[layout.SETTINGS]), address_for)
    try:
        settings = with_own_interfaces(settings, machine.config, observe_interfaces())
    except JoinError:
        notes.append(f"No interface here fits the floating IP: correct the hooks in {config_path}.")
    rewrite(layout.SETTINGS, settings if machine.config.federation.solo else for_member(settings))
    return read_layout()


def _text(file: File | None) -> str:
    """Return a file's content as text, or "" if there is no file or it is not text."""
    try:
        return textfiles.decode(file.content) if file else ""
    except textfiles.NotText:  # The server could not read it either.
        return ""


def replace_files(manifest: Manifest, machine: Layout, changes: Replacements) -> Iterator[str]:
    """Install the backup's files in place of this machine's, and yield messages for the user.

    Replaced files and this machine's peer certificates are renamed and kept. An expired CA is not
    restored, nor are certificates that are useless without their CA. A file outside the server's
    folders is written only if a setting names it, and it is missing.
    """
    files = dict(manifest.files)
    for path in machine.server_certificates():
        changes.move_aside(path)
    issuers = _certificates(files.get(layout.AUTHORITY, File(b"")).content)
    if issuers and max(issuer.not_valid_after_utc for issuer in issuers) < datetime.now(UTC):
        yield "The backup's CA has expired, and is not restored."
        files = {name: file for name, file in files.items() if not name.startswith("ca/")}
    if layout.AUTHORITY_KEY in files:
        for path in sorted(machine.folders["ca"].glob("*.key")):
            if f"ca/{path.name}" not in files:
                changes.move_aside(path)
    else:
        _drop_orphans(files, machine)
    outside = {name: files.pop(name) for name in sorted(files) if name.startswith("named/")}
    for name, file in files.items():
        _put(name, file, machine, changes)
    # Only now can the LDAP file be read, which may lie outside and name further files there.
    variables = environment_file.parse(_text(files.get(layout.VARIABLES)))[0]
    for name in sorted(outside, key=lambda name: machine.path(name) != machine.config.ldap_file):
        path = Path("/", name.removeprefix("named/"))
        if name not in map(machine.name, machine.named_files(variables)):
            yield f"{path} was not restored, because no setting names it."
        elif not os.path.lexists(path):
            _put(name, outside[name], machine, changes)
        elif content_of(path) != outside[name].content:
            yield f"{path} differs from the backup's. It stays, as other programs may use it."


def _drop_orphans(files: dict[str, File], machine: Layout) -> None:
    """Remove the trusted CAs from ``files``, and the HTTPS files if a lost CA issued them.

    This is for a backup without the CA's key. No new server's files would match them.
    """
    tls = machine.config.api_tls
    if machine.config.federation.solo:
        is_orphan = not machine.config.names_api_certificate  # ``oned setup`` has issued it.
    else:
        trusted = _certificates(files.pop(layout.TRUSTED, File(b"")).content)
        present = _certificates(content_of(machine.folders["ca"] / pki.AUTHORITY_CERTIFICATE))
        chain = _certificates(files.get(machine.name(tls.certificate), File(b"")).content)
        is_orphan = set(trusted).isdisjoint(present) and any(
            pki.has_issued(issuer, leaf) for issuer in trusted for leaf in chain[:1]
        )
    if is_orphan:
        for path in filter(None, (tls.certificate, tls.key, tls.authority)):
            files.pop(machine.name(path), None)


def add_missing_files(manifest: Manifest, machine: Layout, changes: Replacements) -> Iterator[str]:
    """Install the backup's keys and scripts that this server lacks; yield messages for the user.

    Settings and the other files of ``etc``, files outside the server's folders, and the API's
    certificate and key are not restored. The CA is, if this server has none, may write one, and
    trusts exactly that one. If the backup's one_key differs, it is saved as ``one_key.of-backup``.
    """
    tls = machine.config.api_tls
    per_server = (tls.certificate, tls.key)
    takes_authority = _may_take_authority(manifest, machine)
    differing = []
    for name, file in manifest.files.items():
        path = machine.path(name)
        folder = name.partition("/")[0]
        if path is None or path in per_server or (folder == "ca" and not takes_authority):
            continue
        if folder == "ca" or (folder not in ("etc", "named") and not os.path.lexists(path)):
            _put(name, file, machine, changes)
        elif content_of(path) == file.content:
            continue
        elif name == layout.ZONE_KEY:
            former = stored_settings.backups_key_file(path)
            changes.put(former, File(file.content), machine.owner())
            yield f"one_key was replaced after the backup: run 'onezone adopt-key --old {former}'."
        else:
            differing.append(str(path))
    if differing:
        yield (
            "This server keeps its own files. --replace-files takes the backup's instead:"
            f" {', '.join(differing)}"
        )


def _may_take_authority(manifest: Manifest, machine: Layout) -> bool:
    """Whether this machine has no CA, may write one, and trusts exactly the backup's."""
    folder = machine.folders["ca"]
    offered = _certificates(manifest.files.get(layout.AUTHORITY, File(b"")).content)
    trusted = _certificates(content_of(machine.folders["peers"] / pki.AUTHORITY_CERTIFICATE))
    return (
        os.access(folder if folder.exists() else folder.parent, os.W_OK)
        and not (folder / pki.AUTHORITY_KEY).exists()
        and set(offered) == set(trusted)
    )


def _certificates(text: bytes | None) -> list[x509.Certificate]:
    """Return the certificates in PEM ``text``, or [] if it is None or invalid."""
    try:
        return x509.load_pem_x509_certificates(text or b"")
    except ValueError:
        return []


def _put(name: str, file: File, machine: Layout, changes: Replacements) -> None:
    """Write the backup's file ``name`` to its path on this machine, if it has one.

    Credentials, and SSH, CA and sealing files, get restrictive permissions.
    """
    if name.startswith(("credentials/", "ssh/")):
        file = File(file.content, PRIVATE | file.mode & 0o100)
    elif name.startswith("ca/"):
        file = File(file.content, PRIVATE, is_roots=True)
    elif name.startswith(f"etc/{keys.FOLDER}/"):
        file = File(file.content, deposits.MODE, is_roots=True)
    if (path := machine.path(name)) is not None:
        changes.put(path, file, machine.owner())
