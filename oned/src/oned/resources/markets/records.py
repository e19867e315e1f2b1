"""Declares the common API methods of marketplace apps, and deletes an app from the database."""

from oned.model.calls.draft import Draft
from oned.model.common import verbs
from oned.model.common.resource import Resource, at_most
from oned.model.pools import objects
from oned.resources.markets import app_texts, attributes
from oned.resources.markets.model import APP_CHARACTERS_MAX, App, Marketplace

PUBLISH, CANCEL, REMOVE = "publish", "cancel", "remove"
"""The purposes of an app's order. ``CANCEL`` removes a file that is still being written."""

APPS: Resource[App] = Resource(
    noun="marketapp",
    model=App,
    verbs=("info", "filtered_list", "update", "rename", "chmod", "lock"),
    schema=attributes.APP,
    normalize_template=App.follow_template,
    after_update=app_texts.check_update,
    quota=at_most(APP_CHARACTERS_MAX),
    authorship=app_texts.AUTHORSHIP,
)


def drop(draft: Draft, app: App) -> None:
    """Delete an app from the database, and from its marketplace's list if that still exists.

    The app's file is not deleted.
    """
    if objects.exists(draft.call.reader, Marketplace.KIND, app.market_id):
        draft.edit(Marketplace, app.market_id).marketplaceapps.discard(app.oid)
    verbs.remove(draft, APPS, app)
