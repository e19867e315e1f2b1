"""A VM's CONTEXT: the variables, files and OneGate token that its guest gets."""
