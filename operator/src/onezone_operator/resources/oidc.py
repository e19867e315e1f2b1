"""What spec.oidc adds to oned.conf and to the servers' pods."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.onezone import OneZone

_DIRECTORY = "/etc/one/oidc"


def render_oidc(zone: OneZone) -> str:
    """Return the OIDC line of oned.conf, or "" without spec.oidc."""
    if (oidc := zone.spec.oidc) is None:
        return ""
    values = {name.upper(): value for name, value in oidc if isinstance(value, str)}
    if oidc.secret_ref:
        values["CLIENT_SECRET_FILE"] = f"{_DIRECTORY}/{naming.OIDC_SECRET_KEY}"
    items = (f'{name} = "{value}"' for name, value in values.items())
    return f"OIDC = [ {', '.join(items)} ]\n"


def oidc_mounts(zone: OneZone) -> list[dict[str, Any]]:
    """Return the mount of the client secret, or [] if the spec names none."""
    return [
        {"name": it["name"], "mountPath": _DIRECTORY, "readOnly": True} for it in oidc_volumes(zone)
    ]


def oidc_volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the volume of the client secret, or [] if the spec names none."""
    if zone.spec.oidc is None or (reference := zone.spec.oidc.secret_ref) is None:
        return []
    # Optional: without the Secret, only single sign-on fails.
    secret = {"secretName": reference.name, "defaultMode": 0o440, "optional": True}
    items = [{"key": naming.OIDC_SECRET_KEY, "path": naming.OIDC_SECRET_KEY}]
    return [{"name": "oidc", "secret": secret | {"items": items}}]
