"""Infers reason codes from the texts of releases up to 0.5, which sent and stored no codes.

The texts here are frozen. Do not share them with the code that reports errors.
"""

import re

from oned.model.calls.reason_codes import ReasonCode


def code_of_copy(reason: str) -> str:
    """Return the reason code for the stored explanation of why a zone is inactive, or ""."""
    return ReasonCode.TAKEN_OVER if "obeys the zone that has taken over" in reason else ""


def code_of_image(error: str) -> str:
    """Return ADOPTION_FAILED if an image's ERROR says so directly after its date, or else ""."""
    is_adoption = re.match(r"[\w :]{24}: Error adopting image: ", error)
    return ReasonCode.ADOPTION_FAILED if is_adoption else ""
