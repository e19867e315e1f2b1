"""Tracks the objects that one command creates, and deletes them again after an error."""

from oned.cli.client import ApiError, ClientError
from oned.cli.terminal import echo
lazy from oned.cli.toolkit.session import Session


class Created:
    """A context manager that deletes the created objects if its block fails."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._objects: list[tuple[str, int]] = []

    def __enter__(self) -> None:
        return None

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        """After an exception, delete the objects, newest first, and report any that remain."""
        for noun, oid in reversed(self._objects) if error else ():
            try:
                self._delete(noun, oid)
            except ClientError as refusal:
                echo(f"The new {noun} {oid} is left over: {refusal}", err=True)

    def call(self, method: str, *parameters: str | int | bool) -> int:
        """Call a method that creates an object, record the object, and return its ID."""
        oid = int(self._session.call(method, *parameters))
        self._objects.append((method.split(".")[1], oid))
        return oid

    def of(self, noun: str) -> list[int]:
        """Return the IDs of the created objects of one kind, such as "image"."""
        return [oid for kind, oid in self._objects if kind == noun]

    def _delete(self, noun: str, oid: int) -> None:
        """Delete an object through the API. If that fails for an image, retry with force."""
        try:
            self._session.call(f"one.{noun}.delete", oid)
        except ApiError:
            if noun != "image":
                raise
            self._session.call("one.image.delete", oid, True)  # Administrators can cancel a copy.
