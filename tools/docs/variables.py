"""Reference text for environment variables that no settings class describes."""

from oned.cli.client import DEFAULT_TIMEOUT_SECONDS
from oned.cli.credentials import DEFAULT_ENDPOINT, SYSTEM_DIRECTORY
from oned.config.environment import DEFAULT_VAR

_PLACES = f"in `~/.one` or `{SYSTEM_DIRECTORY}`"

SECTIONS = {
    "CLI tools": [
        (
            "ONE_XMLRPC",
            f"the file `one_endpoint` {_PLACES}, else `{DEFAULT_ENDPOINT}`",
            "API URL. `onezone connect` and `onezone set` write the file.",
        ),
        ("ONE_AUTH", f"`one_auth` {_PLACES}", "File with `user:password` or `user:token`."),
        ("ONE_XMLRPC_TIMEOUT", f"{DEFAULT_TIMEOUT_SECONDS:g}", "Timeout of a call, in seconds."),
        (
            "ONE_CERT_DIR",
            f"the endpoint's `trusted/HOST_PORT/ca.crt` {_PLACES}, else the system's CAs",
            (
                "Directory of trusted CA certificates. [`onezone connect`](../how-to/clients.md"
                "#set-up-the-cli-tools) writes the file. On a server, the CAs of the zone and of"
                " `API_TLS` count as the system's."
            ),
        ),
        ("ONE_DISABLE_SSL_VERIFY", "", "`1` disables certificate verification. Insecure."),
        ("ONE_LISTCONF", "", "Name of a column set in `~/.one/cli/*.yaml`, for `list`."),
        ("ONE_PAGER", "`more`", "Pager for output that does not fit the terminal."),
        ("ONE_DEBUG", "", "`1` shows a traceback for unexpected errors."),
        ("EDITOR", "`/usr/bin/vi`", "Editor for updates without a file or pipe."),
    ],
    "Backup and restore": [
        ("ONE_BACKUPS", "`/var/lib/one/backups`", "Directory for the package's nightly backups."),
        ("ONE_BACKUPS_DAYS", "1", "Days between those backups, if you have changed their timer."),
        ("ONE_BACKUPS_KEPT", "7", "Number of nightly backups to keep; 0 keeps all."),
        ("ONE_REACH_SECONDS", "0", "How long `onedb backup` waits for its server."),
        (
            "ONED_RECOVERY_KEY",
            "",
            "File with the [recovery key](sealed-backups.md), like `--recovery-key`.",
        ),
        ("AWS_*", "", "[Access to S3](zone-backups.md#backups-in-s3)."),
        (
            "ONED_REBUILD",
            "",
            (
                "JSON that makes `onedb prepare` [rebuild the zone](../explanation/recovery.md): "
                "a unique `id`; the `server` to rebuild from (if empty, every database is moved "
                "aside); and `source`, a backup's location or null. With `time`, `index` or "
                "`latest`, and perhaps `history`, the source is an archive of the log. "
                "With `standby`, the zone goes on to follow that archive. "
                "With `inactive`, the zone leaves its hosts alone until it is activated. "
                "With `roll_back_accounts`, a federation's master waits for an administrator."
            ),
        ),
    ],
}
"""Heading -> name, default and meaning of each variable."""

SERVER_DEFAULTS = {
    "ONED_SERVER_NAME": (
        "the only certificate in `PEER/DIRECTORY`, or the host name. Unless that certificate is a "
        "member's, the zone's entry for a numeric `SERVER_ID` comes first"
    ),
    "ONED_SERVER_ENDPOINT": (
        "`https://<name>:<PORT>/RPC2`; `oned setup` uses the address of the default route"
    ),
    "ONED_SERVER_PEER": "the endpoint's host and `PEER/PORT`",
    "ONED_ZONE_ENDPOINT": "`http://localhost:<PORT>/RPC2`, or the endpoint that `oned setup` chose",
    "ONE_AUTH": "`.one/one_auth` in the state directory",
    "ONED_VAR": f"`{DEFAULT_VAR}`",
    "ONED_ROUTE_SECONDS": "0",
}

LOCATION = "root of a self-contained installation, with `etc/oned.conf` and `var/`."
