"""Checks that the credentials in a sealed backup belong to its database.

They are found through ``ONE_AUTH``, which may name the login of the user who takes the backup.
"""

from oned.base import textfiles
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.common import sealing
from oned.model.tables.entry import Reader
from oned.server import stored_settings
from oned.server.sealing import layout
from oned.server.sealing.layout import Layout
from oned.storage.sealed.backups import Manifest
from oned.transactions.vault import Vault

_REMEDY = "On this server, let ONE_AUTH name its own one_auth, or back up with --server"


def check_credentials(manifest: Manifest, machine: Layout, database: Reader) -> None:
    """Remove another user's login from the manifest, and list unfit credentials in ``left_out``.

    No restore could use such a login. A one_key that does not fit the ``database`` is listed but
    stays, since it may be about to replace the zone's.
    """
    places = stored_settings.key_files(machine.config, machine.environment)
    default = machine.folders["credentials"] / places[0].name
    cipher = Vault([*places, default]).read() if layout.ZONE_KEY in manifest.files else None
    if not sealing.is_zones_key(database, cipher):
        reason = f"{places[0]} is missing, or is not the zone's key. {_REMEDY}"
        manifest.left_out.setdefault(layout.ZONE_KEY, reason)
    login = manifest.files.get(layout.LOGIN)
    administrator = User.load(database, ONEADMIN)
    if login and administrator and _user_in(login.content) != administrator.name:
        del manifest.files[layout.LOGIN]
        manifest.left_out[layout.LOGIN] = f"the file is not {administrator.name}'s. {_REMEDY}"


def _user_in(login: bytes) -> str:
    """Return the user's name in the content of a one_auth file, or "" if it is not text."""
    try:
        return textfiles.first_line(textfiles.decode(login)).partition(":")[0]
    except textfiles.NotText:
        return ""
