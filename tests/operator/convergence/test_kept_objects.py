"""Objects that outlive their OneZone are annotated against Argo CD's pruning."""

from tests.operator.support.convergence import converge
from tests.operator.support.world import World

SYNC, COMPARE = "argocd.argoproj.io/sync-options", "argocd.argoproj.io/compare-options"


def ownerless(world: World) -> dict[str, dict[str, str]]:
    """The annotations of what Argo CD would prune if it tracked by label."""
    return {
        name: live["metadata"].setdefault("annotations", {})
        for (kind, name), live in world.objects.items()
        if "app.kubernetes.io/instance" in live["metadata"].get("labels", {})
        and not live["metadata"].get("ownerReferences")
        and kind != "Pod"  # The model gives them no owner.
    }


async def test_new_and_existing_zones_get_the_annotations_and_no_server_restarts():
    world = World()
    world.declare(replicas=1)
    await converge(world, 60)
    assert ownerless(world).keys() == {
        "zone-auth",
        "zone-ssh",
        "zone-ca",
        "onezone-zone-sealing",
        "zone-peers",
        "data-zone-0",
    }
    for marks in ownerless(world).values():
        assert marks.pop(SYNC) == "Prune=false,Delete=false"
        assert marks.pop(COMPARE) == "IgnoreExtraneous"
    ownerless(world)["zone-ssh"][SYNC] = "Prune=confirm"
    pod, writes = world.objects["Pod", "zone-0"]["metadata"]["uid"], len(world.requests)

    await converge(world, 20)
    assert {name: (it[SYNC], it[COMPARE]) for name, it in ownerless(world).items()} == {
        "zone-auth": ("Prune=false,Delete=false", "IgnoreExtraneous"),
        "zone-ca": ("Prune=false,Delete=false", "IgnoreExtraneous"),
        "zone-peers": ("Prune=false,Delete=false", "IgnoreExtraneous"),
        "zone-ssh": ("Prune=confirm", "IgnoreExtraneous"),
        "onezone-zone-sealing": ("Prune=false,Delete=false", "IgnoreExtraneous"),
        "data-zone-0": ("Prune=false,Delete=false", "IgnoreExtraneous"),
    }
    assert world.objects["Pod", "zone-0"]["metadata"]["uid"] == pod
    assert not [it for it in world.requests[writes:] if it.startswith(("apply", "delete"))]
