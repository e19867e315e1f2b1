"""Stores the UEFI variables that were saved with a boot disk, beside the disk's image.

An installed guest needs their boot entries. They are in no XML, so they can only be read by booting
from the image.
"""

from typing import NamedTuple

from oned.agent.protocol.uefi_variables import PACKED_MAX
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.table import Table


class SavedVariables(NamedTuple):
    """An image's variables.

    Attributes:
        firmware: the ``variables_kind`` of the VM that they were saved from.
        packed: the file, from ``oned.agent.protocol.uefi_variables.pack``.
    """

    image: int
    firmware: str
    packed: str


VARIABLES = Table("image_variables", SavedVariables, shared=False)


def load(call: Call, image_id: int) -> SavedVariables | None:
    """Return an image's variables, or None if it has none."""
    return VARIABLES.get(call.reader, image_id)


def store(draft: Draft, image_id: int, firmware: str, packed: list[str]) -> None:
    """Give an image variables, unless they are empty or too large."""
    text = "".join(packed)
    if 0 < len(text) <= PACKED_MAX:
        draft.put(VARIABLES, SavedVariables(image_id, firmware, text))


def copy(draft: Draft, original_id: int, image_id: int) -> None:
    """Give image ``image_id`` the variables of image ``original_id``, if that has any."""
    if saved := load(draft.call, original_id):
        draft.put(VARIABLES, saved._replace(image=image_id))


def delete(draft: Draft, image_id: int) -> None:
    """Delete an image's variables, if it has any."""
    if draft.get(VARIABLES, image_id):
        draft.delete(VARIABLES, image_id)
