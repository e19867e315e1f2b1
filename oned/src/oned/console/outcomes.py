"""Finds out whether a console action took effect, if its response was lost.

The action, ``asked``, is not sent again. Each function reads as the logged-in user, ``viewer``, and
returns a dict with the boolean ``took_effect`` and a ``text`` for the user.
"""

from contextlib import closing

from oned.console.actions import Action
from oned.console.viewer import Viewer, parse
from oned.console.views import summaries
from oned.console.views.base import Json
from oned.console.views.vms import log_entries
from oned.model.common import lists
from oned.model.common.lists import Listing

NEWEST_VMS = 200
"""How many of the user's newest VMs are searched for one that the action created."""

_ANY_STATE = -2


async def find(viewer: Viewer, asked: Action) -> Json:
    """Check this server's tables for the action's effect.

    The caller must have caught up with the leader.

    Raises:
        Failure: the object cannot be read.
    """
    match asked.action:
        case "create":
            return _of_creation(viewer, asked)
        case "enable" | "disable" | "flush" | "fenced":
            return _of_host(viewer, asked)
        case "transfer":
            leader = viewer.services.database.status().leader_id
            viewer.read("one.zone.raftstatus")
            return {"took_effect": leader == asked.id, "text": f"Server {leader} leads the zone."}
        case _:
            return _of_vm(viewer, asked)


def _of_creation(viewer: Viewer, asked: Action) -> Json:
    """Search the user's newest VMs for one that the action created, and add its ``id`` if found."""
    listing: Listing = viewer.read("one.vmpool.info", lists.MINE, 0, -NEWEST_VMS, _ANY_STATE)
    newest = listing.chosen._replace(order="DESC").objects()
    with closing(viewer.services.database.reader.scan(*newest)) as rows:
        vms = [summaries.vm_row(parse(listing.show([row]))) for row in rows]
    for vm in vms:
        if vm["created"] >= asked.since and asked.name in {"", vm["name"]}:
            source = viewer.vm(vm["id"]).findtext("TEMPLATE/TEMPLATE_ID")
            if source == str(asked.id):
                text = f"VM {vm['id']} ({vm['name']}) was created."
                return {"took_effect": True, "text": text, "id": vm["id"]}
    return {"took_effect": False, "text": "No such VM has been created."}


def _of_host(viewer: Viewer, asked: Action) -> Json:
    """Check whether the host is now enabled, disabled or fenced, as the action asked."""
    host = summaries.host_row(viewer.document("one.host.info", asked.id))
    is_disabled = host["group"] in {"disabled", "offline"}
    text = f"The host is {'disabled' if is_disabled else 'enabled'}."
    if asked.action == "fenced":
        is_fenced = host["fence"] == "FENCED"
        return {
            "took_effect": is_fenced,
            "text": f"The host is {'' if is_fenced else 'not '}fenced.",
        }
    if asked.action == "flush" and host["vms"]:
        text += f" VMs still on it: {host['vms']}. Flushing again is safe."
    return {"took_effect": is_disabled != (asked.action == "enable"), "text": text}


def _of_vm(viewer: Viewer, asked: Action) -> Json:
    """Check whether the VM's log shows this action by this user since it was sent."""
    state = summaries.vm_state(viewer.vm(asked.id)).name
    # A VM that is not running is migrated cold, whatever was asked for.
    cause = f"{asked.action.removeprefix('live-')} by {viewer.caller.uname}"
    took_effect = any(
        entry["time"] >= asked.since and entry["message"].partition(";")[0].endswith(cause)
        for entry in log_entries(viewer.document("one.vm.log", asked.id))
    )
    return {"took_effect": took_effect, "text": f"The VM is in state {state}."}
