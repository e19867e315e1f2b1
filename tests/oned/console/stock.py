"""Images for servers that have no host to make them."""

from oned.model.access.permissions import Permissions
from oned.model.tables.entry import Change
from oned.resources.images import Image, State, Type


def add_image(database, oid, name, **facts):
    usual = {"uid": 0, "uname": "oneadmin", "gid": 0, "gname": "oneadmin", "type": Type.OS}
    usual |= {"permissions": Permissions(0o600), "state": State.READY, "size": 64}
    image = Image(oid=oid, name=name, datastore_id=1, datastore="default", **usual | facts)
    database.apply(Change((image.insert(),)))
