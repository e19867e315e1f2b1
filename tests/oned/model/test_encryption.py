"""Encrypted attributes: what OpenNebula's tools read, and what comes back from clients."""

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from oned.model.pools import encryption
from oned.model.pools.encryption import AttributeCipher
from oned.template import Template

ONE_KEY = "4e07408562bedb8b60ce05c1decfe3ad16b72230967de01f640b7e4729b49fce"
CIPHER = AttributeCipher(ONE_KEY)
PATHS = ("SSH_PASSPHRASE", "CONTEXT/PASSWORD")
TEXT = st.text(st.characters(codec="utf-8", exclude_categories=["Cc", "Cs"]), max_size=80).filter(
    lambda text: "]]>" not in text and not set(text) & {"\ufffe", "\uffff"}
)


def openssl(value: str, *mode: str) -> str:
    """The program's result, which is that of ``OpenNebula.encrypt`` in Ruby."""
    key = ONE_KEY[:32].encode().hex()
    command = ["openssl", "enc", "-aes-256-cbc", "-K", key, "-iv", "0" * 32, "-base64", "-A", *mode]
    return subprocess.run(
        command, input=value.encode(), capture_output=True, check=True
    ).stdout.decode()


@pytest.mark.parametrize("text", ["x", "Größe", "-----BEGIN KEY-----\nabc\n" * 100, "a" * 16])
def test_another_implementation_reads_and_writes_the_same(text):
    assert openssl(CIPHER.seal(text), "-d") == text
    assert openssl(text) == CIPHER.seal(text)


def test_a_known_value():
    assert CIPHER.seal("opennebula") == "aULuyEs4oiU7+jSPyMLWpg=="


@given(text=TEXT)
def test_a_value_is_encrypted_once(text):
    sealed = CIPHER.seal(text)
    assert sealed != text or not text
    assert CIPHER.seal(sealed) == sealed
    assert (CIPHER.open(sealed) or "") == text
    assert AttributeCipher("other" * 8).open(sealed) in (None, "")


@given(values=st.lists(TEXT, max_size=3), other=TEXT)
def test_the_named_attributes_change_and_no_others(values, other):
    template = Template()
    for value in values:
        template.add("SSH_PASSPHRASE", value)
    template.add("OTHER", other)
    before = Template.stored(template)
    assert encryption.seal(template, PATHS, CIPHER) == any(values)
    assert [CIPHER.open(text) for text in encryption.values(template, PATHS)] == [
        *filter(None, values)
    ]
    assert template.get("OTHER") == other
    assert not encryption.seal(template, PATHS, CIPHER)
    encryption.unseal(template, PATHS, CIPHER)
    assert template == before


def test_an_item_of_each_vector_is_encrypted():
    template = Template.parse('CONTEXT=[PASSWORD="a", USER="b"]\nCONTEXT=[USER="c"]')
    assert encryption.seal(template, PATHS, CIPHER)
    first, second = template.vectors("CONTEXT")
    assert CIPHER.open(first["PASSWORD"]) == "a"
    assert (first["USER"], dict(second)) == ("b", {"USER": "c"})


def test_a_short_key_is_none():
    with pytest.raises(ValueError, match="32 characters"):
        AttributeCipher("short")
