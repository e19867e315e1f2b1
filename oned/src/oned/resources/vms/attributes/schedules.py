"""SCHED_ACTION. A new VM's vectors become rows of ``oned.resources.vms.schedules``."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.schema import Repeated, Schema
from oned.template.types import Choice, Integer, Pattern, Text

NAME = "SCHED_ACTION"
ACTIONS_MAX = 32
BACKUP = "backup"

_STATE_ACTIONS = (
    *("hold", "release", "stop", "suspend", "resume"),
    *(
        f"{verb}{how}"
        for verb in ("terminate", "undeploy", "reboot", "poweroff")
        for how in ("", "-hard")
    ),
)
SNAPSHOT_ACTIONS = {
    "snapshot-create": ("name",),
    "snapshot-revert": ("snapshot_id",),
    "snapshot-delete": ("snapshot_id",),
    "disk-snapshot-create": ("disk_id", "name"),
    "disk-snapshot-revert": ("disk_id", "snapshot_id"),
    "disk-snapshot-delete": ("disk_id", "snapshot_id"),
}
"""The names of the values that each snapshot action expects in ARGS."""

_TIME = Pattern(r"\+?[0-9]{1,10}", "seconds since 1970, or +seconds from now")
_WARNING = Pattern(
    r"[+-]?[0-9]{1,10}",
    "seconds since 1970, +seconds from now, or -seconds before TIME",
)

SCHEMA = Schema(
    {
        "ACTION": Choice(*_STATE_ACTIONS, *SNAPSHOT_ACTIONS, BACKUP),
        "ARGS": Text(256),
        "TIME": _TIME,
        "TIME_OF_DAY": Pattern(r"([01][0-9]|2[0-3])(:[0-5][0-9]){1,2}", "a time such as 02:00"),
        "TIME_ZONE": Text(64),
        "WARNING": _WARNING,
        "REPEAT": Integer(-1, 3),
        "DAYS": Pattern(r"[0-9]{1,3}( ?, ?[0-9]{1,3}){0,365}", "numbers separated by commas"),
        "END_TYPE": Integer(-1, 2),
        "END_VALUE": Integer(-1, 10**10),
    },
    guarded=("ARGS", "REPEAT", "DAYS", "END_TYPE", "END_VALUE", "TIME_OF_DAY", "TIME_ZONE"),
)

TOPIC = Topic(others={NAME: Repeated(SCHEMA, ACTIONS_MAX, has_labels=True)})
