"""``oned drain``: waits until the zone can spare this server, and transfers leadership."""

from contextlib import suppress

from oned.cli.client import Client, ClientError
from oned.cli.polling import attempts
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_client, local_status
from oned.config import AdminSettings, Config, Environment
from oned.model.zones import LOCAL_ZONE
from oned.server.forced_bootstrap import read_credentials

BEST_SERVER = -1
ASK_SECONDS = 1.0


def drain(config: Config, environment: Environment, seconds: float) -> bool:
    """Wait until the zone permits this server to stop, and return True; False after ``seconds``.

    Once it has the permission, a leader also tries to transfer its leadership. A server that does
    not run, or whose zone has no other voter, need not wait.
    """
    reason = ""
    for _ in attempts(seconds, ASK_SECONDS):
        status = local_status(config.admin)
        if status.get("state") not in ("leader", "follower", "candidate"):
            return True
        if not any(
            member["voter"] and member["id"] != status["server_id"] for member in status["members"]
        ):
            return True
        client = _client(config, environment)
        zone = status.get("zone_id") or LOCAL_ZONE
        try:
            client.call("one.zone.restartserver", zone, status["server_id"])
        except ClientError as error:
            if str(error) != reason:
                reason = str(error)
                echo(reason)
        else:
            if status["state"] == "leader":
                with suppress(ClientError):  # it also transfers leadership when it stops
                    client.call("one.zone.transferleader", zone, BEST_SERVER)
            return True
    return False


def show_command(admin: AdminSettings) -> str:
    """Return the command that lists the servers of this server's zone."""
    return f"onezone show {local_status(admin).get('zone_id') or LOCAL_ZONE}"


def _client(config: Config, environment: Environment) -> Client:
    """Return a client for this machine's server, with the login in its one_auth."""
    return local_client(config, ":".join(read_credentials(environment.auth_file)))
