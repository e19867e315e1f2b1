"""The acceptance test of a user's own zone: see docs/reference/never-run.md.

machines  reads hosts and servers over SSH, independently of the zone
vm        operates the test's VM, and verifies its guest after each operation
steps     the operations in their order

It must work with any hosts and guest, so it uses nothing of the lab.
"""


class Failed(Exception):
    """A step has not had the expected result."""


class NotTested(Exception):
    """The template, the storage or the zone does not allow a step."""
