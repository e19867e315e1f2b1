"""The methods that set, show and remove the public certificate, and how its files are read."""

from datetime import UTC, datetime
from functools import cache

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from lab.public_authority import PEM, PublicAuthority
from oned.model.calls.failures import Failure
from oned.resources.zone.certificate import reading, stored
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known
from tests.oned.resources.support.inventory import Inventory

NOW = datetime.fromtimestamp(Known.now, UTC)
AUTHORITY = PublicAuthority(NOW)
GOOD = AUTHORITY.issue("Cloud.example.org", "*.apps.example.org")
OTHER = AUTHORITY.issue("cloud.example.org")


def read(chain, key):
    return reading.read(chain, key, Inventory.cipher, Known.now)


@cache
def with_rsa(bits=2048):
    return AUTHORITY.issue("cloud.example.org", key=rsa.generate_private_key(65537, bits))


def pair(issued):
    return issued.chain, issued.key


def encrypted(form):
    return GOOD.private.private_bytes(PEM, form, serialization.BestAvailableEncryption(b"x"))


def without_line(text, number):
    return "".join(line for at, line in enumerate(text.splitlines(True)) if at != number)


@pytest.mark.parametrize(
    ("chain", "key"),
    [
        pair(GOOD),
        (GOOD.key + GOOD.chain, ""),
        (GOOD.chain + GOOD.key, ""),
        (AUTHORITY.intermediate.pem + GOOD.pem, GOOD.key),
        (GOOD.pem + GOOD.chain, GOOD.key),
        (GOOD.pem.rstrip() + AUTHORITY.intermediate.pem, GOOD.key),
        tuple("\ufeff" + text.replace("\n", "\r\n") for text in pair(GOOD)),
        tuple("Bag Attributes: é\n" + text.replace("\n", " \n  ") for text in pair(GOOD)),
        (GOOD.chain, f"-----BEGIN EC PARAMETERS-----\nBg==\n-----END EC PARAMETERS-----{GOOD.key}"),
    ],
    ids=lambda _text: "",
)
def test_files_are_read_as_people_save_them(chain, key):
    certificate = read(chain, key)
    assert certificate == read(*pair(GOOD))
    assert certificate.chain == GOOD.chain
    assert certificate.names == ("cloud.example.org", "*.apps.example.org")


def test_an_rsa_key_and_a_root_are_accepted():
    certificate = read(AUTHORITY.root.pem + with_rsa().chain, with_rsa().key)
    assert certificate.chain == with_rsa().chain + AUTHORITY.root.pem


FORMS = serialization.PrivateFormat
CLIENTS = x509.ExtendedKeyUsageOID.CLIENT_AUTH


@pytest.mark.parametrize(
    ("given", "cause"),
    [
        (lambda: ("", ""), "no certificate in PEM"),
        (lambda: (GOOD.key, GOOD.chain), "no certificate in PEM"),
        (lambda: (GOOD.chain, ""), "no private key"),
        (lambda: (GOOD.chain, GOOD.key + OTHER.key), "more than one private key"),
        (lambda: (GOOD.chain, OTHER.key), "does not belong"),
        (lambda: (GOOD.chain, with_rsa().key), "does not belong"),
        (lambda: (GOOD.chain[:-40], GOOD.key), "cut off"),
        (lambda: (without_line(GOOD.chain, 2), GOOD.key), "certificate is damaged"),
        (lambda: (GOOD.chain, without_line(GOOD.key, 2)), "key is damaged"),
        (lambda: (GOOD.chain, encrypted(FORMS.PKCS8).decode()), "key is encrypted"),
        (lambda: (GOOD.chain, encrypted(FORMS.TraditionalOpenSSL).decode()), "key is encrypted"),
        (lambda: (GOOD.chain + OTHER.pem, GOOD.key), "Certificate 3 is no part"),
        (lambda: (GOOD.pem + AUTHORITY.root.pem, GOOD.key), "Certificate 2 is no part"),
        (lambda: (GOOD.pem * 11, GOOD.key), "10 certificates at most"),
        (lambda: pair(with_rsa(1024)), "must be RSA with 2048"),
        (
            lambda: pair(AUTHORITY.issue("a.b", key=ec.generate_private_key(ec.SECP256K1()))),
            "P-256",
        ),
        (lambda: pair(AUTHORITY.issue("a.b", days=(-9, -1))), "expired at 2023-11-13"),
        (lambda: pair(AUTHORITY.issue("a.b", days=(1, 9))), "valid from 2023-11-15"),
        (lambda: pair(AUTHORITY.issue("a.b", usage=CLIENTS)), "not for servers"),
        (lambda: pair(AUTHORITY.issue()), "no DNS name"),
    ],
)
def test_bad_files_are_refused_with_the_cause(given, cause):
    with pytest.raises(Failure, match=cause):
        read(*given())


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("cloud.example.org", True),
        ("a.apps.example.org", True),
        ("apps.example.org", False),
        ("a.b.apps.example.org", False),
    ],
)
def test_a_wildcard_covers_one_label(name, expected):
    assert read(*pair(GOOD)).covers(name) == expected


@pytest.mark.parametrize(
    "name", ["localhost", "zone", "zone.one.svc", "zone.one.svc.cluster.local", "fe0.example.org"]
)
def test_the_names_of_servers_are_reserved(name):
    assert stored.is_reserved(name, {"fe0.example.org"})
    assert not stored.is_reserved("cloud.example.org", {"fe0.example.org"})


def test_no_log_or_hook_gets_a_file():
    assert (
        METHODS.get("one.zone.setcertificate").loggable([0, *pair(GOOD)], 99) == [0] + ["****"] * 2
    )


@pytest.mark.parametrize(
    "call",
    [("certificate",), ("delcertificate",), ("setcertificate", *pair(GOOD))],
    ids=lambda call: call[0],
)
def test_it_needs_an_administrator_of_this_zone(inventory, call):
    method, *texts = call
    with pytest.raises(Failure, match="ADMIN ZONE"):
        inventory(ALICE, f"one.zone.{method}", 0, *texts)
    with pytest.raises(Failure, match="its own endpoints"):
        inventory(ONEADMIN, f"one.zone.{method}", 100, *texts)
