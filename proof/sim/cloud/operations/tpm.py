"""The operations that start, move or stop a TPM."""

from proof.sim.cloud.declarations import LOCAL, Case

_ENDS = ("target-lost", "link-cut")

CASES = {
    "tpm-resume": Case("create-with-tpm poweroff-hard", "resume", storages=(LOCAL,)),
    "tpm-migrate": Case("create-with-tpm", "migrate", storages=(LOCAL,)),
    "tpm-live-migrate": Case("create-with-tpm", "live-migrate", _ENDS),
}
