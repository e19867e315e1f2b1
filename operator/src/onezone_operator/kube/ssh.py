"""The SSH key with which a zone's servers log in to its hosts."""

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from onezone_operator import naming


def create_ssh_files(comment: str) -> dict[str, bytes]:
    """Generate an Ed25519 key pair, and return it with an empty known_hosts, as Secret data.

    ``comment`` names the key in a host's ``authorized_keys``.
    """
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    return {
        naming.SSH_PRIVATE_KEY: private,
        naming.SSH_PUBLIC_KEY: public + f" {comment}\n".encode(),
        naming.KNOWN_HOSTS_KEY: b"",
    }
