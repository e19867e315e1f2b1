"""A host's AES-256-GCM, compared with another implementation, and the file that has its output."""

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from oned.agent.linux import ciphers
from oned.agent.protocol.firmware import SavedFirmware

KEY = bytes(range(32))
HOST = ciphers.facet()


@pytest.mark.parametrize("size", [0, 1, 16, 200_001])
def test_both_implementations_read_each_other(size):
    clear = (b"\0state" * size)[:size]
    encrypted = HOST.encrypt(KEY, clear)
    assert AESGCM(KEY).decrypt(encrypted[:12], encrypted[12:], None) == clear
    assert HOST.decrypt(KEY, bytes(12) + AESGCM(KEY).encrypt(bytes(12), clear, None)) == clear
    assert HOST.encrypt(KEY, clear)[:12] != encrypted[:12]


def test_another_key_and_any_damage_are_detected():
    encrypted = HOST.encrypt(KEY, b"state")
    assert HOST.decrypt(bytes(32), encrypted) is None
    for at, byte in enumerate(encrypted):
        assert HOST.decrypt(KEY, encrypted[:at]) is None
        assert HOST.decrypt(KEY, encrypted[:at] + bytes([byte ^ 1]) + encrypted[at + 1 :]) is None


def test_a_firmware_file_has_no_white_space_that_a_reply_could_strip():
    saved = SavedFirmware("nvram.my firmware", "AAAA", "BBBB")
    (text,) = saved.render().split()
    assert SavedFirmware.parse(text) == saved


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"variables_kind":"","variables":"","tpm":1}'])
def test_a_damaged_firmware_file_is_refused(text):
    with pytest.raises(ValueError, match=r"field|Expecting"):
        SavedFirmware.parse(text)
