"""Reads the password and the CA for a connection to MySQL.

The files are read for each connection, so they can be replaced while the server runs.
"""

from typing import Any

from oned.agent.trust import client_context
from oned.base import textfiles
from oned.base.errors import StorageError
from oned.config.settings import DatabaseSettings
from oned.storage.mirror_trouble import Trouble

PASSWORD_BYTES_MAX = 4096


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
        context = client_context(settings.ca_file) if settings.ca_file else None
    except OSError as error:
        text = f"DB/{setting} cannot be read: {error.strerror}"
        raise StorageError(Trouble.FILES.message(text)) from None
    # PyMySQL would encode a str as Latin-1.
    return {"user": settings.user, "password": password.encode(), "ssl": context}
