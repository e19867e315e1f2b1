"""OneGate's private route for peers of 0.5 and earlier, which ``oned.api.compat`` implements."""

PATH = "/onegate"
