"""Deletes a template with its images, and reports those that the API silently keeps."""

lazy from lxml.etree import _Element

from oned.cli.client import ApiError
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.toolkit.session import Session

_IMAGE = Resource("image")
_BEING_DELETED = "7"
"""The image state DELETE."""


def delete_with_images(session: Session, oid: int) -> None:
    """Delete a template and its images. Name each image that stays on standard error."""
    try:
        image_ids = _image_ids(session.document("one.template.info", oid), session.pool(_IMAGE))
    except ApiError:  # The right to delete a template does not include the right to read it.
        image_ids = []
    session.call("one.template.delete", oid, True)
    if None in image_ids:
        echo(f"Template {oid} also named an image that you may not see, or that is gone.", err=True)
    for image in session.pool(_IMAGE) if any(image_ids) else ():
        image_id = image.findtext("ID")
        if image_id in image_ids and image.findtext("STATE") != _BEING_DELETED:
            echo(
                f"Image {image_id} ({image.findtext('NAME')}) was not deleted: {_obstacle(image)}."
                f" Once that has changed, run: oneimage delete {image_id}",
                err=True,
            )


def _image_ids(template: _Element, images: _Element) -> list[str | None]:
    """Return the ID of the image of each of a template's disks, or None if ``images`` lacks it."""
    image_ids = []
    wanted: dict[str, str | None]
    for disk in template.iterfind("TEMPLATE/DISK"):
        if image_id := disk.findtext("IMAGE_ID"):
            wanted = {"ID": image_id}
        elif not (name := disk.findtext("IMAGE")):
            continue
        elif (owner := disk.findtext("IMAGE_UNAME")) and not disk.findtext("IMAGE_UID"):
            wanted = {"NAME": name, "UNAME": owner}
        else:
            wanted = {
                "NAME": name,
                "UID": disk.findtext("IMAGE_UID") or template.findtext("UID", ""),
            }
        matches = (
            image.findtext("ID")
            for image in images
            if all(image.findtext(tag) == text for tag, text in wanted.items())
        )
        image_ids.append(next(matches, None))
    return image_ids


def _obstacle(image: _Element) -> str:
    """Return why an image could not be deleted, as far as its XML shows that."""
    if vms := [vm.text or "" for vm in image.iterfind("VMS/ID")]:
        return f"VM {vms[0]} uses it" if len(vms) == 1 else f"{len(vms)} VMs use it"
    if image.find("LOCK") is not None:
        return "it is locked"
    if image.findtext("CLONING_OPS", "0") != "0":
        return "it is being cloned"
    return "you may not delete it, it is busy, or no host can delete its file"
