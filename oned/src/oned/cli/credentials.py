"""Finds the caller's credentials and the front-end's URL, in OpenNebula's lookup order."""

import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from oned.base import textfiles
from oned.base.constants import CONFIG_PATH, RPC_PORT
from oned.base.errors import OnedError

SYSTEM_DIRECTORY = Path("/var/lib/one/.one")
DEFAULT_ENDPOINT = f"http://localhost:{RPC_PORT}/RPC2"
POD_AUTHORITIES = Path("/etc/one/tls")
"""In the pod of a server with HTTPS, this directory has the CA of the API."""


class CredentialsError(OnedError):
    """No usable credentials were found. The message names the files, never their contents."""


def find_session(
    environ: Mapping[str, str], *, user: str | None = None, password: str | None = None
) -> str:
    """Return the ``user:password`` to log in with, from the arguments or a one_auth file.

    Args:
        environ: ``ONE_AUTH`` names a file; ``HOME`` has ``.one/one_auth``.
        user: given on the command line, with ``password``; overrides the files.
        password: see ``user``.

    Raises:
        CredentialsError: no file exists, or the first one is unreadable or lacks ``user:password``.
    """
    if user is not None:
        return f"{user}:{password or ''}"
    candidates = (
        [Path(environ["ONE_AUTH"])] if environ.get("ONE_AUTH") else places(environ, "one_auth")
    )
    for path in candidates:
        try:
            line = textfiles.first_line(textfiles.read_text(path))
        except FileNotFoundError:
            continue
        except OSError as error:
            raise CredentialsError(f"{path} cannot be read: {error.strerror}") from None
        if ":" not in line:
            raise CredentialsError(f"{path} does not hold user:password on its first line")
        return line
    files = ", ".join(map(str, candidates))
    raise CredentialsError(f"No credentials: give --user, or put user:password into {files}")


def files_with(environ: Mapping[str, str], session: str) -> list[Path]:
    """Return the readable one_auth files that hold the ``user:password`` in ``session``."""
    named = [Path(environ["ONE_AUTH"])] if environ.get("ONE_AUTH") else []
    matching = []
    for path in dict.fromkeys([*named, *places(environ, "one_auth")]):
        with suppress(OSError):
            if textfiles.first_line(textfiles.read_text(path)) == session:
                matching.append(path)
    return matching


def find_endpoint(environ: Mapping[str, str], *, endpoint: str | None = None) -> str:
    """Return the front-end's URL.

    The first of these wins: ``endpoint``, ``ONE_XMLRPC``, a ``one_endpoint`` file, this machine.
    """
    if endpoint:
        return endpoint
    if environ.get("ONE_XMLRPC"):
        return environ["ONE_XMLRPC"]
    for path in places(environ, "one_endpoint"):
        try:
            text = textfiles.first_line(textfiles.read_text(path))
        except textfiles.NotText as error:
            raise CredentialsError(f"{path} cannot be read: {error}") from None
        except OSError:
            continue
        if text:
            return text
    return pod_endpoint(environ) or DEFAULT_ENDPOINT


def pod_endpoint(environ: Mapping[str, str]) -> str | None:
    """Return the server's URL if this runs in the pod of a server with HTTPS, else None.

    The default URL does not work there, because the certificate does not name localhost.
    """
    own = environ.get("ONED_SERVER_ENDPOINT", "")
    return own if own.startswith("https://") and "KUBERNETES_SERVICE_HOST" in environ else None


def config_path(environ: Mapping[str, str]) -> Path:
    """Return the default path of oned.conf."""
    location = environ.get("ONE_LOCATION")
    return Path(location) / "etc" / "oned.conf" if location else Path(CONFIG_PATH)


def has_local_tls(environ: Mapping[str, str]) -> bool:
    """Return True if this machine's oned.conf is readable and sets API_TLS.

    The text is only searched, because parsing it would slow every command.
    """
    try:
        return bool(re.search(r"(?im)^\s*API_TLS\b", textfiles.read_text(config_path(environ))))
    except OSError:
        return False


def places(environ: Mapping[str, str], name: str) -> list[Path]:
    """Return the paths at which to look for the file ``name``: in ``~/.one``, then system-wide."""
    home = environ.get("HOME")
    own = [Path(home) / ".one" / name] if home else []
    return [*own, SYSTEM_DIRECTORY / name]
