"""The RBAC rules that concern tenants. The chart's roles are generated from them.

The *tenant kinds* are the custom resources that allow this, such as OneVM.
"""

from onezone_operator import naming
from onezone_operator.models.fixture_kinds import LOGIN_KINDS

Rule = dict[str, list[str]]


def _rule(*verbs: str, suffix: str = "") -> Rule:
    """Return a rule that grants ``verbs`` on all tenant kinds, or on their subresource
    ``suffix``.
    """
    resources = [naming.FIXTURE_PLURALS[kind] + suffix for kind in LOGIN_KINDS]
    return {"apiGroups": [naming.GROUP], "resources": resources, "verbs": [*verbs]}


TENANT_RULES: dict[str, list[Rule]] = {
    "operator": [
        _rule("list", "watch", "patch"),
        _rule("patch", suffix="/status"),
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["events"], "verbs": ["create"]},
    ],
    "finalizers": [_rule("list", "watch", "patch")],
    "tenant": [
        _rule("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
    ],
}
"""``operator`` is the operator's Role in a tenant's namespace. A deleted namespace loses that Role
before its fixtures, so ``finalizers`` is granted cluster-wide. ``tenant`` is for the tenants."""
