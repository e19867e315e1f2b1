"""Uploads, and VMs with images from a file datastore."""

from proof.sim.cloud.declarations import LOCAL, Case

CASES = {
    "image-upload": Case("", "image-upload"),
    "image-upload-cancelled": Case("", "image-upload image-delete-newest", storages=(LOCAL,)),
    "create-with-files": Case("add-files", "create-with-files"),
    "live-migrate-with-files": Case(
        "add-files create-with-files", "live-migrate", storages=(LOCAL,)
    ),
}
