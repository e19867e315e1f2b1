"""The JSON that ``onedb import --short-report`` leaves as a container's termination message."""

from typing import Annotated

from pydantic import BaseModel, Field, ValidationError

_LOG_TAIL = 500


class ReportedFinding(BaseModel, frozen=True):
    """One finding; settings and the zone have no ID."""

    severity: str
    kind: str = ""
    id: int | None = None
    name: str = ""
    problem: str
    action: str = ""

    @property
    def subject(self) -> str:
        """The object or setting that the finding is about, such as ``VM 7 (web)``."""
        if self.id is None:
            return f"{self.kind} {self.name}".strip()
        return f"{self.kind} {self.id} ({self.name})" if self.name else f"{self.kind} {self.id}"


class ImportReport(BaseModel, frozen=True):
    """The result of an import or its dry run.

    ``status`` is ready, refused, changed, imported or failed.
    """

    status: str
    error: str = ""
    digest: Annotated[str, Field(pattern="^[0-9a-f]{0,64}$")] = ""
    version: str = ""
    objects: dict[str, int] = Field(default_factory=dict)
    findings: tuple[ReportedFinding, ...] = ()
    omitted: int = 0


def parse_import_report(message: str, *, fallback: str) -> ImportReport:
    """Parse a termination message. If it is not a report, return one with the status "failed".

    The message is then the end of the container's log, and its tail becomes the error. ``fallback``
    is the error if the message is empty.
    """
    try:
        return ImportReport.model_validate_json(message)
    except ValidationError:
        return ImportReport(status="failed", error=message.strip()[-_LOG_TAIL:] or fallback)
