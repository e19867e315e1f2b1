"""Changes bytes as a careless or hostile sender would; the same seed changes them the same way."""

from collections.abc import Callable, Sequence
from random import Random

MUTATIONS_MAX = 4
LENGTH_MAX = 200_000

_DIGITS = frozenset(b"0123456789")
_NUMBERS = (b"-1", b"0", b"2147483648", b"-9223372036854775809", b"1e999", b"0x10", b"9" * 400)

type _Mutation = Callable[[Random, bytes, Sequence[bytes]], bytes]


def _flip(random: Random, data: bytes, _: Sequence[bytes]) -> bytes:
    changed = bytearray(data)
    changed[random.randrange(len(changed))] ^= 1 << random.randrange(8)
    return bytes(changed)


def _cut(random: Random, data: bytes, _: Sequence[bytes]) -> bytes:
    start, end = _span(random, data)
    return data[:start] + data[end:]


def _repeat(random: Random, data: bytes, _: Sequence[bytes]) -> bytes:
    start, end = _span(random, data)
    return data[:start] + data[start:end] * random.choice((2, 3, 50, 1000)) + data[end:]


def _insert(random: Random, data: bytes, dictionary: Sequence[bytes]) -> bytes:
    place = random.randrange(len(data) + 1)
    return data[:place] + random.choice(dictionary) + data[place:]


def _splice(random: Random, data: bytes, dictionary: Sequence[bytes]) -> bytes:
    start, end = _span(random, data)
    return data[:start] + random.choice(dictionary) + data[end:]


def _renumber(random: Random, data: bytes, _: Sequence[bytes]) -> bytes:
    digits = [place for place, byte in enumerate(data) if byte in _DIGITS]
    if not digits:
        return data
    place = random.choice(digits)
    return data[:place] + random.choice(_NUMBERS) + data[place + 1 :]


_MUTATIONS: tuple[_Mutation, ...] = (_flip, _cut, _repeat, _insert, _splice, _renumber)


def _span(random: Random, data: bytes) -> tuple[int, int]:
    start = random.randrange(len(data) + 1)
    return start, min(len(data), start + random.choice((1, 4, 16, 64, 256)))


def mutated(random: Random, data: bytes, dictionary: Sequence[bytes]) -> bytes:
    """``data`` after a few changes, one of which may be a word of ``dictionary``."""
    for _ in range(random.randint(1, MUTATIONS_MAX)):
        if data:
            data = random.choice(_MUTATIONS)(random, data, dictionary)[:LENGTH_MAX]
    return data
