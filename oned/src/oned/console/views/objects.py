"""The views of one image, datastore, marketplace app, security group or VM template.

An object's *summary* is its row in a list, and its *sharing* says who may use it.
"""

from collections.abc import Hashable
from typing import ClassVar

from lxml import etree

from oned.console import audience
from oned.console.names import Names
from oned.console.views import summaries
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.model.common import checks, dependents
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables import orders
from oned.resources.datastores.model import Datastore
from oned.resources.images import uploads
from oned.resources.images.model import Image
from oned.resources.markets.model import App
from oned.resources.secgroups.model import MEMBERS, OWN_GROUP, SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from oned.template import Template
from oned.transactions import slicing


class ObjectView(View):
    """Base of the views of the single object ``query.id``. Subclasses implement ``details``."""

    KIND: ClassVar[Kind]
    RIGHT: ClassVar[Right] = Right.MANAGE
    JOINED: ClassVar[tuple[str, ...]] = ()
    SHOWS_USE: ClassVar[bool] = False

    def stamp(self) -> Hashable:
        """Return a value that changes with the object, or with other tables that the view shows.

        A subclass lists those tables in ``JOINED``. With ``SHOWS_USE``, the pools of its dependents
        count too, except that of VMs, which changes all the time.
        """
        dependencies = dependents.DECLARED[self.KIND.type] if self.SHOWS_USE else ()
        pools = {each.model.KIND.table for each in dependencies} - {Vm.KIND.table}
        changed = self.shared.journal.of(self.KIND.table, self.query.id)
        return changed, self.viewer.versions(*self.JOINED, *sorted(pools))

    async def read(self) -> Json:
        """Return the dict from ``details``, plus ``may_manage``: whether the user may edit the
        object.

        If they may, and the object can be shared, ``users`` lists phrases that say who may use it.
        With ``SHOWS_USE``, they also get ``used_by``, which describes its dependents.
        """
        shown = await self.details()
        call = self.viewer.call()
        stored = call.load(MODELS[self.KIND.type], shown["id"])
        needed = access.needs(self.RIGHT, stored, self.KIND, lock=False)
        may_manage = call.may(needed)
        if may_manage and "shared_with" in shown:
            shown["users"] = audience.describe(call, stored) or ["nobody"]
        is_backup = isinstance(stored, Image) and stored.is_backup
        if may_manage and self.SHOWS_USE and not is_backup:

            async def describe(own: Call) -> str:
                """Describe the object's dependents; "" if it has none."""
                return dependents.describe(own, dependents.find(own, stored))

            shown["used_by"] = await slicing.read(
                self.viewer.services, call.method, call.caller, describe
            )
        return shown | {"may_manage": may_manage}

    async def details(self) -> Json:
        """Return the object's data, including its ``id``.

        Raise ``Failure`` if it is not visible.
        """
        raise NotImplementedError


def sharing(element: etree._Element) -> Json:
    """Return an object's group name, lock level, and whom its permissions grant USE.

    The last is ``shared_with``: "everybody", "group" or "nobody".
    """
    used = texts(element, everybody="PERMISSIONS/OTHER_U", group="PERMISSIONS/GROUP_U")
    shared = next((name for name, bit in used.items() if bit == "1"), "nobody")
    return texts(element, group_name="GNAME", lock="LOCK/LOCKED") | {"shared_with": shared}


def template_of(element: etree._Element) -> Template:
    """Parse the TEMPLATE element of an object's XML into a ``Template``."""
    return Template.parse(etree.tostring(element.findall("TEMPLATE")[0], encoding="unicode"))


class ImageView(ObjectView):
    """The view of one image, which may be a backup."""

    KIND = Image.KIND
    JOINED = ("object_references", orders.TABLE)
    SHOWS_USE = True

    async def details(self) -> Json:
        """Return the image's summary, sharing, source, upload state, snapshots and increments."""
        image = self.viewer.document("one.image.info", self.query.id)
        call = self.viewer.call()
        row = summaries.image_row(image)
        Names(self.viewer).add([row], vm="vm")
        return row | {
            **sharing(image),
            **texts(image, format="FORMAT", path="PATH", app="TEMPLATE/FROM_APP_NAME"),
            **texts(image, description="TEMPLATE/DESCRIPTION", warning="TEMPLATE/WARNING"),
            "error": (error := image.findtext("TEMPLATE/ERROR")) and wording.sentence(error),
            "awaits_upload": bool(uploads.waiting_order(call, call.load(Image, self.query.id))),
            "snapshots": [
                numbers(snapshot, id="ID", time="DATE", size_mb="SIZE")
                | texts(snapshot, name="NAME")
                for snapshot in image.iterfind("SNAPSHOTS/SNAPSHOT")
            ],
            "chain": [
                numbers(increment, id="ID", time="DATE", size_mb="SIZE")
                | texts(increment, type="TYPE")
                for increment in image.iterfind("BACKUP_INCREMENTS/INCREMENT")
            ],
        }


class DatastoreView(ObjectView):
    KIND = Datastore.KIND
    JOINED = ("image_pool",)

    async def details(self) -> Json:
        """Return the datastore's summary, sharing, path, and storage or backup hosts."""
        store = self.viewer.document("one.datastore.info", self.query.id)
        where = texts(store, path="BASE_PATH", bridge="TEMPLATE/BRIDGE_LIST")
        where |= texts(store, server="TEMPLATE/RESTIC_SFTP_SERVER | TEMPLATE/RSYNC_HOST")
        return summaries.datastore_row(store) | sharing(store) | where


class AppView(ObjectView):
    KIND = App.KIND

    async def details(self) -> Json:
        """Return the app's summary, with its description, publisher and other metadata."""
        app = self.viewer.document("one.marketapp.info", self.query.id)
        return summaries.app_row(app) | texts(
            app,
            description="DESCRIPTION",
            format="FORMAT",
            publisher="TEMPLATE/PUBLISHER",
            architecture="TEMPLATE/ARCHITECTURE",
            tags="TEMPLATE/TAGS",
            error="TEMPLATE/ERROR",
        )


class SecurityGroupView(ObjectView):
    KIND = SecurityGroup.KIND
    JOINED = (MEMBERS.name,)
    SHOWS_USE = True

    async def details(self) -> Json:
        """Return the security group's summary, sharing and rules."""
        group = self.viewer.security_group(self.query.id)
        rules = [summaries.rule_row(it) for it in template_of(group).vectors("RULE")]
        Names(self.viewer).add(rules, network_id="vnet")
        return (
            summaries.secgroup_row(group)
            | sharing(group)
            | {"rules": rules, "admits_own_group": checks.is_yes(template_of(group), OWN_GROUP)}
        )


class VmTemplateView(ObjectView):
    KIND = VmTemplate.KIND
    SHOWS_USE = True

    async def details(self) -> Json:
        """Return the template's summary, sharing and full text, and whether it is for routers."""
        template = self.viewer.document("one.template.info", self.query.id)
        return (
            summaries.template_row(template)
            | sharing(template)
            | {
                "is_router": template.findtext("TEMPLATE/VROUTER", "").upper() == "YES",
                "text": template_of(template).to_text(),
            }
        )
