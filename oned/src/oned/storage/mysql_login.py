"""Reads the password and the CA for a connection to MySQL, and decides whether it needs TLS.

The files are read for each connection, so they can be replaced while the server runs.
"""

import ssl
from pathlib import Path
from typing import Any

from oned.agent.trust import client_context
from oned.base import addresses, textfiles
from oned.base.errors import StorageError
from oned.config.settings import DatabaseSettings
from oned.storage.mirror_trouble import Trouble

PASSWORD_BYTES_MAX = 4096


def tls_context(server: str, ca_file: Path | None, *, is_insecure: bool) -> ssl.SSLContext | None:
    """Return the context with which the driver must verify ``server``, a host or a socket's path.

    None means that TLS is optional, and not verified. That needs a server on this machine or
    ``is_insecure``, and no ``ca_file``.

    Raises:
        OSError: ``ca_file`` cannot be used.
    """
    is_exempt = is_insecure or server.startswith("/") or addresses.is_loopback(server)
    return None if is_exempt and not ca_file else client_context(ca_file)


def read_login(settings: DatabaseSettings) -> dict[str, Any]:
    """Return the driver's arguments for the user, the password and TLS.

    Raises:
        StorageError: a file cannot be used.
    """
    password = settings.password
    setting = "PASSWD_FILE"
    try:
        if settings.password_file:
            password = textfiles.read_text(settings.password_file, PASSWORD_BYTES_MAX).strip("\n")
        setting = "CA_FILE"
        context = tls_context(settings.server, settings.ca_file, is_insecure=settings.is_insecure)
    except OSError as error:
        text = f"DB/{setting} cannot be read: {error.strerror}"
        raise StorageError(Trouble.FILES.message(text)) from None
    # PyMySQL would encode a str as Latin-1.
    return {"user": settings.user, "password": password.encode(), "ssl": context}
