"""The cases of the other modules that also run on Ceph: those that reach its own code."""

ON_CEPH = (
    *("create", "resume", "terminate-hard", "terminate-persistent"),
    *("recover-delete", "recover-recreate"),
    *("image-import", "image-create", "image-clone", "image-delete", "image-upload"),
    *("disk-attach", "disk-attach-off", "disk-attach-fails", "disk-detach"),
    *("live-migrate", "live-migrate-recalled", "live-migrate-deleted", "migrate"),
    *("disk-resize", "disk-resize-off", "disk-saveas", "save-template", "image-flatten"),
    *("disk-snapshot-create", "disk-snapshot-revert", "disk-snapshot-delete"),
    *("undeploy", "undeployed-resume", "undeployed-terminate", "stopped-deploy"),
    *("backup", "backup-increment", "backup-restored"),
    *("migrate-failed-load", "migrate-load-interrupted", "stopped-failed-load"),
    *("fence", "fence-migration-source"),
)
