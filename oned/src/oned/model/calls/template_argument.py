"""A template argument, parsed once even if the call's handler runs several times."""

from collections.abc import Sequence
from copy import copy

from oned.base.errors import TemplateError, without_frames
from oned.model.calls.failures import from_template
from oned.template import Template
from oned.template.text import is_xml


class TemplateArgument:
    """A parsed template, or its parse error.

    The error is raised only when the template is used, so that a missing object or right is
    reported first. ``was_xml`` says whether the client sent XML rather than ``NAME = value``.
    """

    __slots__ = ("_found", "was_xml")

    def __init__(self, found: Template | TemplateError, *, was_xml: bool = False) -> None:
        """Wrap a parsed template, or the error that parsing it has raised."""
        self._found = without_frames(found) if isinstance(found, TemplateError) else found
        self.was_xml = was_xml

    @classmethod
    def parse(cls, text: str) -> TemplateArgument:
        """Parse ``text``. A syntax error is stored, and raised when the template is read."""
        try:
            return cls(Template.parse(text), was_xml=is_xml(text))
        except TemplateError as error:
            return cls(error)

    @property
    def notes(self) -> Sequence[str]:
        """The parser's warnings; none if parsing failed."""
        return () if isinstance(self._found, TemplateError) else self._found.notes

    def read(self) -> Template:
        """Return a copy of the template, which the caller may change.

        Raises:
            TemplateError: the text could not be parsed.
        """
        if isinstance(self._found, TemplateError):
            raise copy(self._found)  # Raising gives it a traceback.
        return self._found.copy()

    def accept(self, *, prefix: str = "") -> Template:
        """Return a copy of the template, which the caller may change.

        Raises:
            Failure: INTERNAL, with ``prefix`` before the message, if the text could not be parsed.
        """
        if isinstance(self._found, TemplateError):
            raise from_template(self._found, prefix=prefix) from None
        return self._found.copy()
