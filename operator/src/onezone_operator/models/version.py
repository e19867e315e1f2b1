"""Versions of oned, as servers report them and as the tags of images have them."""

import re
from dataclasses import dataclass

_VERSION = re.compile(r"^v?(\d{1,4})\.(\d{1,4})\.(\d{1,6})(?:(?:[-+]|\.dev)[0-9A-Za-z.+-]*)?$")


@dataclass(frozen=True, order=True, slots=True)
class Version:
    """A version of oned."""

    major: int
    minor: int
    patch: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"

    @property
    def release(self) -> tuple[int, int]:
        """The major and the minor number."""
        return self.major, self.minor

    @classmethod
    def parse(cls, text: str) -> Version | None:
        """Parse a version, or return None."""
        match = _VERSION.match(text)
        return None if match is None else cls(*(int(part) for part in match.groups()))

    @classmethod
    def of_image(cls, image: str) -> Version | None:
        """The version in an image's tag; a digest that follows it does not matter."""
        path = image.partition("@")[0].rpartition("/")[2]
        return cls.parse(path.partition(":")[2])
