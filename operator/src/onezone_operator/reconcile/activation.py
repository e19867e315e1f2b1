"""Builds the messages about an inactive zone, which answers reads but does not manage its hosts.

An imported or restored zone is activated by a command. Only a standby has a spec field for that.
"""

from onezone_operator.reconcile.quorum import Diagnosis

ADVICE = "not activated yet: stop OpenNebula, then run 'onezone activate {zone_id}'"


def is_inactive(diagnosis: Diagnosis) -> bool:
    """Whether the leader reports that the zone does not manage its hosts."""
    return diagnosis.leader is not None and diagnosis.leader.activation == "inactive"


def advice(diagnosis: Diagnosis, namespace: str = "") -> str:
    """Return a message that says why the zone is inactive, and how to activate it."""
    leader = diagnosis.leader
    if leader is None or not leader.activation_advice:
        return f"The imported zone is {ADVICE.format(zone_id=leader.zone_id if leader else 0)}"
    if leader.standby is not None:
        text = "The zone is a read-only standby until spec.standby.promote is set"
        return ". ".join(filter(None, (text, leader.standby.warning)))
    return _in_pod(leader.activation_advice, leader.name, namespace)


def takeover(diagnosis: Diagnosis, namespace: str = "") -> str:
    """Return the leader's warning that another zone has taken over a host, with advice, or ""."""
    leader = diagnosis.leader
    return _in_pod(leader.takeover, leader.name, namespace) if leader else ""


def _in_pod(text: str, pod: str, namespace: str) -> str:
    """Return ``text`` with each quoted ``onezone`` command prefixed by ``kubectl exec`` for
    ``pod``.

    The namespace matters, because a copied zone's pods have the same names as the original's.
    """
    target = f"-n {namespace} {pod}" if namespace else pod
    return text.replace("'onezone ", f"'kubectl exec {target} -- onezone ")
