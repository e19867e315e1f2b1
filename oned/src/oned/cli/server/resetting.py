"""``oned reset-admin``: restores oneadmin's login through the server on this machine."""

import secrets
from http import HTTPStatus

import msgspec

from oned.base.advice import Advice
from oned.base.errors import ConfigError
from oned.cli.client import ClientError
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_client
from oned.config import Config, Environment
from oned.config.installation import installation_of
from oned.server.admin_reset import PATH, ResetRequest, permit_path
from oned.server.forced_bootstrap import read_credentials

_ANSWER_BYTES_MAX = 4096


def reset_admin(config: Config, environment: Environment, *, removes_factor: bool) -> None:
    """Give oneadmin the password in this server's one_auth, and print what has changed.

    Raises:
        ConfigError: one_auth is unusable, or this account cannot write to the state directory.
        ClientError: the server does not answer, or refuses.
    """
    if not environment.auth_file.exists():
        advice = Advice(
            f"Write oneadmin:NEW_PASSWORD into {environment.auth_file} first",
            kubernetes="Write oneadmin:NEW_PASSWORD into the key one_auth of the Secret"
            " {zone}-auth, or that of spec.credentialsSecretRef, and wait two minutes",
        )
        raise ConfigError(advice.fit(installation_of(config, environment)))
    name, password = read_credentials(environment.auth_file)
    body = msgspec.json.encode(
        ResetRequest(environment.server_name, name, password, removes_factor, secrets.token_hex())
    )
    permit = permit_path(environment, body)
    try:
        permit.touch(mode=0o600, exist_ok=False)
    except OSError as error:
        raise ConfigError(
            f"{environment.var}: {error.strerror}. Run this on a server, as its account or as root"
        ) from None
    try:
        with local_client(config, "").answer("POST", PATH, body, {}) as response:
            reason = response.read(_ANSWER_BYTES_MAX).decode(errors="replace").strip()
    finally:
        permit.unlink(missing_ok=True)
    if response.status == HTTPStatus.NOT_FOUND:
        raise ClientError("The running server is older than this command: restart it")
    if response.status != HTTPStatus.OK:
        raise ClientError(reason)
    removed = "tokens and second factors" if removes_factor else "tokens"
    echo(f"{name} now has the password in {environment.auth_file}. Its {removed} are deleted.")
