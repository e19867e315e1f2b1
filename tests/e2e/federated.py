"""Runs commands in federated zones, and waits for what they share."""

import contextlib

from tests.e2e import kube, onezones, timeouts


def run(zone: onezones.Zone, *command: str) -> str:
    return kube.kubectl(
        "-n", zone.namespace, "exec", zone.leader(), "-c", "oned", "--", *command,
        seconds=timeouts.CALL,
    ).strip()  # fmt: skip


def users(zone: onezones.Zone) -> list[str]:
    return run(zone, "oneuser", "list", "--list", "NAME", "--no-header").split()


def wait_until_role(zone: onezones.Zone, zone_id: int, role: str) -> None:
    wanted = {"zoneID": zone_id, "role": role, "lag": 0, "silenceSeconds": 0}
    kube.wait_until(
        f"{zone.name} is a {role}",
        lambda: zone.get()["status"].get("federation") == wanted,
        timeouts.SERVER_BACK,
    )


def wait_until_shared(master: onezones.Zone, slave: onezones.Zone, user: str) -> None:
    """Create a user through the slave, as soon as that reaches its master."""

    def is_shared() -> bool:
        with contextlib.suppress(kube.CommandFailed):
            run(slave, "oneuser", "create", user, "a-secret")
        return user in users(master) and user in users(slave)

    kube.wait_until(f"both zones have {user}", is_shared, timeouts.SERVER_BACK)
