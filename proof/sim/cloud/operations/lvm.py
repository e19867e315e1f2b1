"""Hosts that change a volume group at once, and the cases of other modules that run on LVM."""

from proof.sim.cloud.declarations import LVM, THICK, THIN, Case

_CUT = ("source-cut-off",)
_TWO_HOSTS = "create-large create-large"
"""Two VMs that do not fit on one host, and have their volumes in one group."""

CASES = {
    "two-hosts": Case("slow-lvm", _TWO_HOSTS, _CUT, (THICK,)),
    "two-hosts-cancelled": Case(
        "slow-lvm", f"{_TWO_HOSTS} 0.3s recover-delete @release", _CUT, (LVM,)
    ),
    "holder-before-restore": Case("", "former-holder create @prepare", (), (THICK,)),
}

_ON_BOTH = (
    *("create", "terminate-persistent", "disk-attach", "disk-resize", "disk-saveas"),
    "save-template",
    *("live-migrate", "live-migrate-recalled", "live-migrate-deleted", "backup-restored"),
)
ON_LVM = {
    THICK: (
        *_ON_BOTH,
        *("resume", "recover-delete", "disk-attach-fails", "fence-migration-source"),
        *("disk-resize-undeployed", "disk-resize-interrupted", "undeploy", "undeployed-resume"),
    ),
    THIN: ("create", "disk-snapshot-create", "stopped-deploy"),
    LVM: (
        *_ON_BOTH,
        *("terminate-hard", "recover-recreate", "disk-attach-off", "disk-detach", "backup"),
        "backup-restored-as-new",
        *("image-import", "image-create", "image-clone", "image-delete", "image-flatten"),
        *("disk-snapshot-create", "disk-snapshot-revert", "disk-snapshot-delete"),
        *("migrate-failed-load", "migrate-load-interrupted", "stopped-failed-load"),
        *("live-migrate-probed", "migrate", "fence", "disk-saveas-interrupted"),
    ),
}
"""By storage. ``THIN`` shares its copies with ``THICK``, and its pools with ``LVM``."""
