"""Brings the zone's CA to a surviving server, from the sealed copy that each server has."""

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from oned.base.errors import JoinError
from oned.manual import cite
from oned.net import pki
from oned.net.pki.files import PRIVATE, load_certificates
from oned.server.sealing import deposits, layout
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements, content_of
from oned.storage.sealed import backups, keys
from oned.storage.sealed.backups import File
from oned.storage.sealed.keys import RecoveryKey

_REPLACE = f"Replace the CA instead: see {cite('certificates')}"


def recover(machine: Layout, key: RecoveryKey) -> None:
    """Decrypt this server's copy of the CA, and write it into the CA's directory.

    Raises:
        OnedError: there is no copy, ``key`` does not open it, or the zone no longer trusts that CA.
            Nothing is changed.
    """
    deposit = content_of(machine.etc / keys.FOLDER / deposits.AUTHORITY)
    if not deposit:
        raise JoinError(
            f"this server has no sealed copy of the CA. Try another server of the zone. {_REPLACE}"
        )
    files = backups.read_deposit(deposit, key)
    if files is None or layout.AUTHORITY_KEY not in files:
        raise JoinError("this is not the recovery key that this server seals its backups for")
    trusted = load_certificates(machine.folders["peers"] / pki.AUTHORITY_CERTIFICATE)
    if not _is_trusted(files[layout.AUTHORITY_KEY].content, trusted):
        raise JoinError(f"the CA was replaced after this server got its sealed copy. {_REPLACE}")
    with Replacements() as changes:
        # The key comes last, since its presence says that the CA is here.
        for name in sorted(files, key=lambda name: name == layout.AUTHORITY_KEY):
            if name.startswith("ca/") and (path := machine.path(name)):
                changes.put(
                    path, File(files[name].content, PRIVATE, is_roots=True), machine.owner()
                )


def _is_trusted(key_text: bytes, trusted: tuple[x509.Certificate, ...]) -> bool:
    """Return True if the private key (PEM) belongs to one of the ``trusted`` CAs."""
    public = load_pem_private_key(key_text, password=None).public_key()
    return any(authority.public_key() == public for authority in trusted)
