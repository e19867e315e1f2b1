"""A guest's domain: starting and stopping it, its context CD, its TPM and its state."""
