"""Creates what a restored first server needs and no backup has: its certificate, and a login."""

import os
import secrets
import uuid
from collections.abc import Iterator
from urllib.parse import urlsplit

from oned.config import Environment
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.net import pki
from oned.net.endpoint import is_own, located
from oned.net.pki.authority import Authority, generate
from oned.net.pki.files import PRIVATE, PUBLIC, key_pem
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements
from oned.storage.sealed.backups import File
from oned.storage.store import Store


def locate(machine: Layout, store: Store, author: str) -> Environment:
    """Return the environment with this server's endpoints filled in, unless they are configured.

    An endpoint in the restored database is reused if its host is this machine. The candidates are
    the member with this server's name, and ``author``, the server that took the backup. Otherwise
    the address is detected.
    """
    configuration = store.configurations()[-1][1]
    members = filter(None, map(configuration.named, (machine.environment.server_name, author)))
    own = (member.endpoint for member in members if is_own(host_of(member.endpoint)))
    return located(machine.environment, machine.config, next(own, ""))


def host_of(endpoint: str) -> str:
    return urlsplit(endpoint).hostname or ""


def needs_certificate(machine: Layout) -> bool:
    """Return True if this server is not solo, and has no peer certificate of any name.

    One of another name points to a mistake in the settings.
    """
    return not (machine.config.federation.solo or machine.server_certificates())


def create_login(machine: Layout, store: Store, changes: Replacements) -> Iterator[str]:
    """If one_auth is missing, write it with a random password, and yield a note for the user.

    The password in the database is not changed here.
    """
    path = machine.environment.auth_file
    if not path.exists() and (administrator := User.load(store, ONEADMIN)):
        login = f"{administrator.name}:{secrets.token_hex(16)}\n"
        changes.put(path, File(login.encode()), machine.owner())
        yield f"{administrator.name} has a new password, in {path}."


def create_certificate(machine: Layout, changes: Replacements) -> Iterator[str]:
    """Write a new key, a peer certificate and ``ca.crt``, and yield messages for the user.

    If this machine has no CA, one is created first, with a new zone UUID.
    """
    environment = machine.environment
    owner = machine.owner()
    folder = machine.folders["ca"]
    peers = machine.folders["peers"]
    if not os.path.lexists(folder / pki.AUTHORITY_KEY):
        zone_uuid = str(uuid.uuid4())
        created = Authority(zone_uuid, *generate(zone_uuid))
        for file_name, content in (
            (pki.AUTHORITY_CERTIFICATE, created.certificate_pem),
            (pki.AUTHORITY_KEY, key_pem(created.key)),
        ):
            changes.put(folder / file_name, File(content, PRIVATE, is_roots=True), owner)
        yield (
            f"The zone has a new CA, in {folder}. Former servers must join with --force, and"
            " clients that trusted the former CA need the new ca.crt."
        )
    authority = pki.load_authority(folder)
    name = environment.server_name
    key = pki.create_key()
    hosts = [host_of(environment.server_endpoint), host_of(f"//{environment.server_peer}")]
    certificate = pki.sign_server(authority, name, hosts=hosts, key=key.public_key())
    changes.put(peers / pki.AUTHORITY_CERTIFICATE, File(authority.trusted_pem, PUBLIC), owner)
    changes.put(peers / f"{name}.key", File(key_pem(key)), owner)
    changes.put(peers / f"{name}.crt", File(certificate, PUBLIC), owner)
    yield f"This server is {name}, at {environment.server_endpoint}."
