"""The views of one image, datastore, marketplace app, security group or VM template."""

from __future__ import annotations

from collections.abc import Hashable
from typing import ClassVar

from lxml import etree

from oned.console import audience
from oned.console.names import Names
from oned.console.views import summaries
from oned.console.views.base import Json, View, numbers, texts
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables import orders
from oned.resources.datastores.model import Datastore
from oned.resources.images import uploads
from oned.resources.images.model import Image
from oned.resources.markets.model import App
from oned.resources.secgroups.model import MEMBERS, SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.template import Template


class ObjectView(View):
    """Adds ``may_manage``, which says whether to show the buttons that change the object.

    With that right, an object that has ``sharing`` also lists its ``users``.
    """

    KIND: ClassVar[Kind]
    RIGHT: ClassVar[Right] = Right.MANAGE
    JOINED: ClassVar[tuple[str, ...]] = ()

    def stamp(self) -> Hashable:
        changed = self.shared.journal.of(self.KIND.table, self.query.id)
        return changed, self.viewer.versions(*self.JOINED)

    async def read(self) -> Json:
        shown = await self.details()
        call = self.viewer.call()
        found = call.load(MODELS[self.KIND.type], shown["id"])
        needed = access.needs(self.RIGHT, found, self.KIND, lock=False)
        may_manage = call.may(needed)
        if may_manage and "shared_with" in shown:
            shown["users"] = audience.describe(call, found) or ["nobody"]
        return shown | {"may_manage": may_manage}

    async def details(self) -> Json:
        raise NotImplementedError


def sharing(element: etree._Element) -> Json:
    """Whom an object's permissions let use it besides the owner, and whether it is locked."""
    used = texts(element, everybody="PERMISSIONS/OTHER_U", group="PERMISSIONS/GROUP_U")
    shared = next((name for name, bit in used.items() if bit == "1"), "nobody")
    return texts(element, group_name="GNAME", lock="LOCK/LOCKED") | {"shared_with": shared}


def template_of(element: etree._Element) -> Template:
    """Read the TEMPLATE of an object as the API has shown it."""
    return Template.parse(etree.tostring(element.findall("TEMPLATE")[0], encoding="unicode"))


class ImageView(ObjectView):
    """Also of a backup."""

    KIND = Image.KIND
    JOINED = ("object_references", orders.TABLE)

    async def details(self) -> Json:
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
                numbers(it, id="ID", time="DATE", size_mb="SIZE") | texts(it, name="NAME")
                for it in image.iterfind("SNAPSHOTS/SNAPSHOT")
            ],
            "chain": [
                numbers(it, id="ID", time="DATE", size_mb="SIZE") | texts(it, type="TYPE")
                for it in image.iterfind("BACKUP_INCREMENTS/INCREMENT")
            ],
        }


class DatastoreView(ObjectView):
    KIND = Datastore.KIND
    JOINED = ("image_pool",)

    async def details(self) -> Json:
        store = self.viewer.document("one.datastore.info", self.query.id)
        where = texts(store, path="BASE_PATH", bridge="TEMPLATE/BRIDGE_LIST")
        where |= texts(store, server="TEMPLATE/RESTIC_SFTP_SERVER | TEMPLATE/RSYNC_HOST")
        return summaries.datastore_row(store) | sharing(store) | where


class AppView(ObjectView):
    KIND = App.KIND

    async def details(self) -> Json:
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

    async def details(self) -> Json:
        group = self.viewer.security_group(self.query.id)
        is_used = MEMBERS.find(self.viewer.call().reader, group_id=self.query.id, limit=1)
        rules = [summaries.rule_row(it) for it in template_of(group).vectors("RULE")]
        Names(self.viewer).add(rules, network_id="vnet")
        return (
            summaries.secgroup_row(group)
            | sharing(group)
            | {
                "is_used": bool(is_used),
                "rules": rules,
            }
        )


class VmTemplateView(ObjectView):
    KIND = VmTemplate.KIND

    async def details(self) -> Json:
        found = self.viewer.document("one.template.info", self.query.id)
        return (
            summaries.template_row(found)
            | sharing(found)
            | {
                "is_router": found.findtext("TEMPLATE/VROUTER", "").upper() == "YES",
                "text": template_of(found).to_text(),
            }
        )
