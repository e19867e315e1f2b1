"""Turns the bytes of users' files and Secrets into text."""

import json


def decode(data: bytes, errors: str = "strict") -> str:
    """Decode UTF-8, UTF-16 or UTF-32, with or without a BOM. Raises ``UnicodeDecodeError``."""
    return data.decode(json.detect_encoding(data), errors)
