"""The operations that start, move, stop or restore a TPM."""

from proof.sim.cloud.declarations import LOCAL, Case

_ENDS = ("target-lost", "link-cut")

CASES = {
    "tpm-resume": Case("create-with-tpm poweroff-hard", "resume", storages=(LOCAL,)),
    "tpm-migrate": Case("create-with-tpm", "migrate", storages=(LOCAL,)),
    "tpm-live-migrate": Case("create-with-tpm", "live-migrate", _ENDS),
    "tpm-backup": Case("create-with-tpm backup backup", "backup", storages=(LOCAL,)),
    "tpm-restore": Case("create-with-tpm backup poweroff-hard", "restore", storages=(LOCAL,)),
}
