"""What the console's buttons do. Each is a ``Form``, declared in any module of this package.

A form names its fields, with the types that the API declares, and turns their values into a call.
It has no rules of its own: the call's real handler decides, first in a dry run.

base      the interface of a form; ``fields`` has its parts
dry_runs  runs a call without committing it, for its refusal, warnings and use of quotas
"""
