"""The defaults for VMs in the template of a host, cluster or zone."""

from itertools import islice

from oned.config import restricted
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.pools.objects import PoolObject
from oned.resources.settings.vm_settings import fields, fragments, io_limits
from oned.template import Template, Vector, warnings
from oned.template.schema import Schema
from oned.template.types import UNSUPPORTED, bare

PINNED: dict[str, fields.Items] = {
    "OS": fields.OS,
    "FEATURES": fields.FEATURES,
    "VIDEO": fields.VIDEO,
    "TPM": fields.TPM,
    "NIC": fields.NIC,
}
"""Hardware that an installed guest depends on. A VM keeps the defaults of its first deployment."""

VECTORS: dict[str, fields.Items] = {
    **PINNED,
    "CPU_MODEL": fields.CPU,
    "DISK": {**fields.DISK, **io_limits.FIELDS},
    "GRAPHICS": fields.GRAPHICS,
}

_PRIVILEGED: fields.Items = {
    "EMULATOR": fields.EMULATOR,
    "RAW": fragments.DOMAIN,
    "SPICE_OPTIONS": fragments.DEVICES,
}
"""These can name programs and files of a host."""

SINGLES: fields.Items = {**_PRIVILEGED, **fragments.HYPERV}

_REFUSED = {
    "NIC": (*restricted.FILTERS, *restricted.BANDWIDTH_LIMITS),
    "GRAPHICS": ("PASSWD", "RANDOM_PASSWD"),
}
"""Limits and protections that cannot be defaults."""

_SCHEMA = Schema(
    {
        **SINGLES,
        **{
            name: Schema({**items, **dict.fromkeys(_REFUSED.get(name, ()), UNSUPPORTED)})
            for name, items in VECTORS.items()
        },
    }
).lenient()
_LABELS = VECTORS.keys() - {"CPU_MODEL"}
"""A plain value under these names, such as OS = debian, describes the host."""


def check(holder: PoolObject, old: Template) -> None:
    """Add warnings about invalid or ineffective VM defaults to the template of ``holder``.

    Raises:
        Failure: the update from ``old`` sets I/O limits that conflict.
    """
    template = holder.template
    defaults = Template.stored(
        attribute
        for attribute in template
        if attribute.name not in (("RAW",) if isinstance(attribute.value, Vector) else _LABELS)
    )
    checks.warn(template, *islice(_SCHEMA.warnings(defaults), warnings.MOST))
    if (disk := defaults.vector("DISK")) and disk != old.vector("DISK"):
        with checks.within("DISK"):
            io_limits.check(disk)
    if mode := bare(template.get("EVC_MODE")):
        if holder.KIND.root != "CLUSTER":
            checks.warn(template, "EVC_MODE has an effect only in a cluster.")
        elif not fields.CPU_MODEL.read(mode, ""):
            checks.warn(
                template, "EVC_MODE has no effect: it must be a CPU model, such as Haswell."
            )
    if template.vector("RAW"):
        checks.warn(template, 'RAW has no effect as a vector here: write RAW = "<xml>".')
    for name, items in VECTORS.items():
        known = (*items, *_REFUSED.get(name, ()))
        if unknown := sorted(checks.given(defaults.vector(name), without=known)):
            checks.warn(template, f"{name} has no effect with {', '.join(unknown):.200}.")


def check_delegated(call: Call, holder: PoolObject, old: Template) -> None:
    """Validate the VM defaults of a cluster or zone, and add warnings to its template.

    Raises:
        Failure: new I/O limits conflict, or a non-administrator has changed EMULATOR, RAW or
            SPICE_OPTIONS from ``old``. The right to update a cluster or zone must give no access to
            hosts.
    """
    for name in _PRIVILEGED:
        if holder.template.values(name) != old.values(name) and not call.caller.is_admin:
            raise internal_error(f"Only the group oneadmin may change {name}")
    check(holder, old)
