"""Reads oned.conf's lists of restricted attributes, encrypted attributes and VM operations.

These are guards: settings that protect something. A list replaces its default, so one typo could
turn every guard off. Wrong quotes and separators are therefore tolerated, and if anything else is
wrong the default stays in force as well. Warnings about such mistakes are added to ``findings``.
"""

import re
from collections.abc import Mapping

from oned.config import names
from oned.config.findings import Findings
from oned.config.settings import ENCRYPTED_SUFFIX, RESTRICTED_SUFFIX, VmOperationSettings
from oned.template import Template, Vector
from oned.template.schema import near_miss

RESOURCES = (
    *("CLUSTER", "DATASTORE", "DOCUMENT", "GROUP", "HOST"),
    *("IMAGE", "MARKETPLACE", "USER", "VM", "VNET", "ZONE"),
)
LIST_NAMES = tuple(
    resource + suffix for resource in RESOURCES for suffix in (RESTRICTED_SUFFIX, ENCRYPTED_SUFFIX)
)
_SETTINGS = re.compile(
    r"(API_TLS|ARCHIVE|STANDBY)(/\w+)?|DB(/BACKEND)?|(\w+/|ONEGATE_)?LISTEN_ADDRESS"
    r"|DEFAULT_UMASK|ENABLE_OTHER_PERMISSIONS|(OIDC/)?REQUIRED_CLAIM|MIN_PASSWORD_LENGTH"
    rf"|DEFAULT_VDC_\w+|\w*({RESTRICTED_SUFFIX}|{ENCRYPTED_SUFFIX})"
)
OPERATIONS = (
    *("backup", "delete", "deploy", "disk-attach", "disk-resize", "disk-saveas", "disk-snapshot"),
    *("exec", "hold", "migrate", "nic-attach", "pci-attach", "poweroff", "reboot", "recover"),
    *("release", "rename", "resched", "resize", "restore", "resume", "retry", "sched-action"),
    *("sg-attach", "snapshot", "stop", "suspend", "terminate", "undeploy", "update", "updateconf"),
    *("vmgroup", "console"),
)
"""The words of VM_*_OPERATIONS. All but ``console`` are OpenNebula's."""

_WORD = re.compile(r"""[^\s,;|"'`\u00ab\u00bb\u2018-\u201f\u200b\ufeff]+""")
_PATHS = {
    RESTRICTED_SUFFIX: (r"[A-Z0-9_]+(/([A-Z0-9_]+|\*))?", "NAME, VECTOR/NAME or VECTOR/*"),
    ENCRYPTED_SUFFIX: (r"[A-Z0-9_]+(/[A-Z0-9_]+)?", "NAME or VECTOR/NAME"),
}
_DEFAULT_STAYS = "the default list stays in force"


def is_guard(label: str) -> bool:
    """Return True if ignoring the setting ``label``, such as ``API_TLS``, could weaken security
    or risk data.
    """
    return _SETTINGS.fullmatch(label) is not None


def read_lists(
    attributes: Template, suffix: str, defaults: Mapping[str, tuple[str, ...]], findings: Findings
) -> dict[str, tuple[str, ...]]:
    """Return the restricted or the encrypted attribute names of each resource, such as "VM".

    They are read from the settings ``<resource><suffix>``, such as VM_RESTRICTED_ATTR, in
    oned.conf's ``attributes``. A resource without that setting keeps its ``defaults``, and a
    setting with only an empty value gives an empty list. Mistakes are added to ``findings``. A list
    with a malformed or misspelled line keeps its default entries too.
    """
    if not any(resource + suffix in attributes for resource in RESOURCES):
        return dict(defaults)
    # The reader reports these lines; their entries are missing from the lists.
    incomplete = {
        names.closest(name, LIST_NAMES)
        for name in attributes.names()
        if name not in LIST_NAMES and name not in names.UNUSED
    }
    lists = dict(defaults)
    for resource in RESOURCES:
        name = resource + suffix
        default = defaults.get(resource, ())
        if name not in attributes:
            continue
        lines = _read_paths(attributes, name, findings)
        paths = [path for path in lines if re.fullmatch(_PATHS[suffix][0], path)]
        missing = [path for path in default if path not in lines]
        for path, line in lines.items():
            if path not in default and (problem := _problem(path, suffix, missing)):
                text = f'{name} = "{path}": {problem}; {_DEFAULT_STAYS}'
                findings.slip(line, text, is_hazard=True)
                incomplete.add(name)
        lists[resource] = (*paths, *(missing if name in incomplete else ()))
        if "EMULATOR" in default and "EMULATOR" not in lists[resource]:
            findings.note(
                attributes.line(name),
                f"{name} replaces the default list and lacks EMULATOR: any user"
                " can choose the program that a host runs",
            )
    return lists


def _read_paths(attributes: Template, name: str, findings: Findings) -> dict[str, int]:
    """Return the entries of the list ``name``, such as ``NIC/MAC``, each with its line number.

    Stray quotes and separators are tolerated with a warning. A vector raises ``ConfigError``.
    """
    lines: dict[str, int] = {}
    for _, value, line in attributes.attributes(name):
        if isinstance(value, Vector):
            raise findings.error(line, name, "[ … ]", "an attribute's name")
        joined = "/".join(part.strip() for part in value.upper().split("/"))
        paths = _WORD.findall(joined) or ([value] if value else [])
        if value and paths != [value.upper()]:
            findings.slip(
                line,
                f'{name} = "{value}" is read as {" and ".join(paths)}; write one attribute per'
                " line, in straight double quotes and without spaces",
            )
        for path in paths:
            lines.setdefault(path, line)
    return lines


def _problem(path: str, suffix: str, missing: list[str]) -> str | None:
    """Return what is wrong with the list entry ``path``, such as ``NIC/MAC``, or None.

    It may be malformed for the kind of list that ``suffix`` names. Or it may look like a
    misspelling of one of ``missing``, the default entries that the list lacks.
    """
    form, meaning = _PATHS[suffix]
    if not re.fullmatch(form, path):
        return f"must be {meaning}"
    meant = near_miss(path, missing)
    if suffix == ENCRYPTED_SUFFIX:  # A whole vector cannot be encrypted.
        meant = meant or next(
            (default for default in missing if default.startswith(f"{path}/")), None
        )
    return meant and f"probably meant to be {meant}"


def read_operations(
    given: VmOperationSettings, attributes: Template, findings: Findings
) -> VmOperationSettings:
    """Return the lists of VM operations without unknown words, and add mistakes to ``findings``.

    A list that had an unknown word also gets its default operations, and the ADMIN list gets the
    word that was probably meant.
    """
    lists: dict[str, str] = {}
    decided_by: dict[str, str] = {}
    for right in ("admin", "manage", "use"):  # The strictest list wins.
        name = f"VM_{right.upper()}_OPERATIONS"
        text = getattr(given, right)
        line = attributes.line(name)
        words = _WORD.findall(text.lower())
        known = [word for word in words if word in OPERATIONS]
        if unknown := [word for word in words if word not in OPERATIONS]:
            known += _WORD.findall(getattr(VmOperationSettings(), right))
            if right == "admin":  # A guess may take a right away, but must not grant one.
                known += filter(None, (near_miss(word, OPERATIONS) for word in unknown))
            problem = f"{unknown[0]} is not one of {', '.join(OPERATIONS)}"
        else:
            problem = "write operations separated by commas, in straight double quotes"
        lists[right] = text
        if unknown or words != text.lower().replace(",", " ").split():
            lists[right] = ", ".join(dict.fromkeys(known))
            findings.slip(line, f'{name} is read as "{lists[right]}"; {problem}')
        for word in known:
            if (stricter := decided_by.setdefault(word, name)) != name:
                findings.note(line, f"{name}: {word} has no effect, because {stricter} has it")
    return VmOperationSettings(**lists)
