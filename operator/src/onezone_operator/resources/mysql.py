"""What spec.database.mysql adds to oned.conf and to the servers' pods.

A server derives its schema from its own namespace and name (DB/SHARED). So a pod that is copied to
another namespace with this configuration cannot open the original's schema.
"""

from collections.abc import Iterable, Iterator

from onezone_operator import naming
from onezone_operator.errors import BadConfig
from onezone_operator.models.mysql import PASSWORD_KEY, MySqlCopy
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.zone_config import Setting
from onezone_operator.resources.storages import Access

DIRECTORY = "/etc/one/mysql"


def _items(mysql: MySqlCopy) -> dict[str, object]:
    """Return the MySQL items of the vector DB in oned.conf, by name."""
    return {
        "SERVER": mysql.host,
        "PORT": mysql.port,
        "USER": mysql.user,
        "PASSWD": "",  # An image that predates PASSWD_FILE must not log in with the default.
        "PASSWD_FILE": f"{DIRECTORY}/{PASSWORD_KEY}",
        "CA_FILE": f"{DIRECTORY}/{naming.AUTHORITY_KEY}" if mysql.ca_secret_ref else "",
        **({"INSECURE": "YES"} if mysql.insecure else {}),
        "DB_NAME": mysql.schema_prefix,
        "SHARED": "YES",
    }


def render_mysql(zone: OneZone) -> str:
    """Return the MySQL items for ``DB = [...]`` in oned.conf, each after a comma; "" without
    MySQL.
    """
    if (mysql := zone.spec.database.mysql) is None:
        return ""
    return "".join(f', {name} = "{value}"' for name, value in _items(mysql).items())


def check_mysql_settings(zone: OneZone, settings: Iterable[Setting]) -> None:
    """Raise ``BadConfig`` if spec.config has an item that spec.database.mysql also sets."""
    if (mysql := zone.spec.database.mysql) is None:
        return
    owned = {f"DB/{name}" for name in (*_items(mysql), "INSECURE")}
    for setting in settings:
        if setting.path in owned:
            raise BadConfig(f"{setting.path} is set by the operator: use spec.database.mysql")


def mysql_secret_keys(mysql: MySqlCopy | None) -> Iterator[tuple[str, str, str]]:
    """Yield the field, the Secret and the key of each file that the servers read."""
    if mysql is not None:
        yield "spec.database.mysql.passwordSecretRef", mysql.password_secret_ref.name, PASSWORD_KEY
        if mysql.ca_secret_ref is not None:
            yield "spec.database.mysql.caSecretRef", mysql.ca_secret_ref.name, naming.AUTHORITY_KEY


def build_mysql_access(zone: OneZone) -> Access:
    """Return the volume and mount with MySQL's password and CA; none without MySQL.

    The Secrets are optional: without them, only the copying of tables to MySQL fails.
    """
    sources = [
        {"secret": {"name": name, "items": [{"key": key, "path": key}], "optional": True}}
        for _, name, key in mysql_secret_keys(zone.spec.database.mysql)
    ]
    if not sources:
        return Access()
    return Access(
        mounts=({"name": "mysql", "mountPath": DIRECTORY, "readOnly": True},),
        volumes=({"name": "mysql", "projected": {"defaultMode": 0o440, "sources": sources}},),
    )
