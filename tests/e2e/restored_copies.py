"""Waits for what a restored zone reports."""

from tests.e2e import kube, onezones, timeouts


def wait_for(zone: onezones.Zone, reason: str) -> str:
    """Wait until the condition Activated has this reason, and return its message."""

    def activated() -> dict[str, str]:
        conditions = zone.get()["status"]["conditions"]
        return next((each for each in conditions if each["type"] == "Activated"), {})

    kube.wait_until(
        f"{zone.name} is {reason}", lambda: activated().get("reason") == reason, timeouts.STEP
    )
    return activated()["message"]
