"""Checks the templates that are embedded in a marketplace app for privileged values.

An export stores them with the exporting user's rights, who may be an administrator. So ordinary
users must not put values there that only administrators may set.
"""

from base64 import b64decode
from contextlib import suppress

from oned.base.errors import TemplateError
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, internal_error, unauthorized
from oned.model.common import authorship, restrictions
from oned.model.common.authorship import Authorship, Values
from oned.resources.markets.model import App, AppType
from oned.template import Template, Value


def vm_template(app: App) -> Template:
    """Return an app's VM template, including the disks that refer to other apps.

    A text that cannot be decoded counts as empty.
    """
    if app.type != AppType.VMTEMPLATE:
        return _decoded(app.template.get("VMTEMPLATE64"))
    template = _decoded(app.apptemplate64)
    for disk in app.template.vectors("DISK"):
        template.add("DISK", disk)
    return template


def _decoded(text: str) -> Template:
    """Parse a template in base64. Return an empty one if it is invalid."""
    with suppress(ValueError, TemplateError):
        return Template.parse(b64decode(text).decode(errors="replace"))
    return Template()


def privileged(call: Call, template: Template) -> Values:
    """Return the (path, value) pairs of a VM template that only administrators may set."""
    return authorship.of_vm_template(call, template) | _restricted(call, "VM", template)


def _restricted(call: Call, prefix: str, template: Template) -> Values:
    """Return a template's (path, value) pairs that are restricted for ``prefix``, VM or IMAGE."""
    paths = restrictions.paths(call, prefix)
    return {(path, value) for path in paths for value in restrictions.values(template, path)}


def _find(call: Call, app: App) -> Values:
    """Return the privileged values in an app's embedded VM and image templates."""
    image = _decoded(app.apptemplate64) if app.type == AppType.IMAGE else Template()
    return privileged(call, vm_template(app)) | _restricted(call, "IMAGE", image)


AUTHORSHIP: Authorship[App] = Authorship(_find)


def check_author(call: Call, app: App, source: Template) -> None:
    """Refuse an app with privileged values, unless the caller is an administrator.

    Values that are also in ``source``, the VM template that the app was made from, are accepted.
    The check cannot wait for the export, because OpenNebula's clients do not say which app they
    export.
    """
    if call.caller.is_admin:
        return
    texts = app.template.values("VMTEMPLATE64")
    if texts not in ([], [app.template.get("VMTEMPLATE64")]):  # Those clients would join them.
        raise internal_error("VMTEMPLATE64 must be a single text")
    for path, _ in sorted(_find(call, app) - privileged(call, source), key=str):
        raise _refusal(call, path)
    for path in restrictions.added(call, restrictions.paths(call, "VM"), vm_template(app), source):
        raise _refusal(call, path)


def check_update(call: Call, app: App, _old: Template) -> None:
    """Refuse a non-administrator's update that adds privileged values to an app."""
    former = call.load(App, app.oid)
    if _texts(app) != _texts(former):
        check_author(call, app, vm_template(former))


def _texts(app: App) -> list[list[Value]]:
    """Return the raw values of the attributes that hold an app's embedded templates and disks."""
    return [app.template.values(name) for name in ("APPTEMPLATE64", "VMTEMPLATE64", "DISK")]


def _refusal(call: Call, path: str) -> Failure:
    """Return the authorization failure for the restricted attribute ``path``."""
    return unauthorized(
        call.caller.uid, f"The app's template includes a restricted attribute {path}"
    )
