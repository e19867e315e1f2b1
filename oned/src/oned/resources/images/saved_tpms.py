"""Stores the encrypted TPM state of a restored backup, beside the image of its boot disk.

It is in no XML. ``oned.resources.vms.storage.initial_tpm`` decides which VM gets it.
"""

from typing import NamedTuple

from oned.model.calls.draft import Draft
from oned.model.tables.table import Table


class SavedTpm(NamedTuple):
    """The TPM that belongs to an image.

    Attributes:
        restored_image: the image that the restore created. ``image`` is that one or a clone of it.
        saved_vm: the VM that was backed up. Its ID determines the key.
        owner: the backup's owner.
        restorer: the user who restored it.
        holder: the last VM that was created with this TPM from ``image``, or -1.
        encrypted: as in the backup.
    """

    image: int
    restored_image: int
    saved_vm: int
    owner: int
    restorer: int
    holder: int
    encrypted: str


TPMS = Table(
    "image_tpms",
    SavedTpm,
    shared=False,
    indexes=(("restored_image",), ("holder",)),
)


def load(draft: Draft, image_id: int) -> SavedTpm | None:
    """Return an image's TPM, or None if it has none."""
    return draft.get(TPMS, image_id)


def copy(draft: Draft, original_id: int, image_id: int) -> None:
    """Give image ``image_id`` the TPM of image ``original_id``, if that has one."""
    if saved := load(draft, original_id):
        draft.put(TPMS, saved._replace(image=image_id, holder=-1))


def delete(draft: Draft, image_id: int) -> None:
    """Delete an image's TPM, if it has one."""
    if load(draft, image_id):
        draft.delete(TPMS, image_id)
