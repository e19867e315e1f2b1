"""The stored forms of a password."""

import hashlib

import pytest
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from oned.model.accounts import passwords

# Made by argon2-cffi, which binds the reference implementation.
STORED = (
    "$argon2id$v=19$m=19456,t=2,p=1$c2l4dGVlbiBieXRlcyBvaw"
    "$1NYtI/YjvCqKGewYJntmESanMFqSJUirQW5vJXRfs9E"
)


def test_the_reference_implementations_hash_matches():
    assert passwords.matches(STORED, "secret")
    assert not passwords.matches(STORED, STORED)


def test_a_new_hash_is_a_phc_string_of_the_digest():
    digest = hashlib.sha256(b"secret").hexdigest()
    stored = passwords.HashInput.seeded(digest, "seed").compute()
    assert stored.startswith("$argon2id$v=19$m=19456,t=2,p=1$")
    Argon2id.verify_phc_encoded(digest.encode(), stored)


@pytest.mark.parametrize(
    "stored",
    ["", "é", STORED[:-1], STORED + "\n", *(STORED.replace(f"{n}=", f"{n}=999") for n in "mtp")],
)
def test_other_text_matches_nothing(stored):
    assert not passwords.is_slow_hash(stored)
    assert not passwords.matches(stored, "secret")
    assert not passwords.matches(stored, stored)
