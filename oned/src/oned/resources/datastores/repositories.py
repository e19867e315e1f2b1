"""Validates the settings of restic and rsync backup datastores, and describes them for hosts."""

from typing import Any

from oned.agent.protocol.repositories import Repository
from oned.config.kinds import is_host
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks, sealing
from oned.model.tables.orders import DUMMY
from oned.resources.datastores import buckets
from oned.resources.datastores.model import Datastore
from oned.template import types
from oned.template.schema import Schema

DRIVERS = ("restic", "rsync", DUMMY)
LOGIN = "oneadmin"


class _Host(types.Type[str]):
    def parse(self, text: str) -> str:
        """Validate a host name or an IP address, and return it."""
        if "%" in text or not is_host(types.bare(text)):
            raise types.BadValue("a host name or an IP address")
        return types.bare(text)


_USER = types.Pattern(r"\w[\w.-]{0,31}", "the name of a user")
_DIRECTORY = types.Pattern(r"/[\w./+-]{0,1024}", "an absolute path")
_RSYNC_ARGS = types.ListOf(
    # Other options could run a program, or leave out a file.
    types.Pattern(
        r"-[aSzWcvqhP]+|--(archive|sparse|compress|whole-file|checksum|verbose|quiet|partial"
        r"|inplace|progress|stats|(bwlimit|timeout|compress-level|compress-choice)=[\w.]{1,16})",
        "an option for speed or compression, such as -z or --bwlimit=10M",
    ),
    " ",
    most=16,
)
_RESTIC_OPTIONS: dict[str, tuple[types.Type[Any], tuple[str, ...]]] = {
    "RESTIC_BWLIMIT": (types.Integer(-1), ("--limit-upload=", "--limit-download=")),
    "RESTIC_COMPRESSION": (types.Choice("auto", "off", "max"), ("--compression=",)),
    "RESTIC_CONNECTIONS": (types.Integer(1, 64), ("--option={}.connections=",)),
    "RESTIC_PRUNE_MAX_UNUSED": (
        types.Pattern(r"\d{1,15}[kKmMgGtT%]?|unlimited", "a size, a percentage or unlimited"),
        ("--max-unused=",),
    ),
    "RESTIC_PRUNE_MAX_REPACK": (
        types.Pattern(r"\d{1,15}[kKmMgGtT]?", "a size such as 10G"),
        ("--max-repack-size=",),
    ),
}
_ADDRESSES = {
    "restic": ("RESTIC_SFTP_USER", "RESTIC_SFTP_SERVER"),
    "rsync": ("RSYNC_USER", "RSYNC_HOST"),
}
_REQUIRED = {"restic": ("RESTIC_PASSWORD", "RESTIC_SFTP_SERVER"), "rsync": _ADDRESSES["rsync"]}
PLACES: dict[str, types.Type[Any]] = {
    **{user: _USER for user, _ in _ADDRESSES.values()},
    **{host: _Host() for _, host in _ADDRESSES.values()},
    **{f"{driver.upper()}_TMP_DIR": _DIRECTORY for driver in _ADDRESSES},
    **buckets.PLACES,
}
_THROTTLES = ("NICE", "IONICE", "MAX_RIOPS", "MAX_WIOPS", "CPU_QUOTA", "MAXPROC", "SPARSIFY")
_SCHEMA = Schema(
    {
        **PLACES,
        **{name: kind for name, (kind, _) in _RESTIC_OPTIONS.items()},
        **dict.fromkeys(("RESTIC_PASSWORD", *buckets.KEYS), types.Text(1024)),
        "TOTAL_MB": buckets.TOTAL_MB,
        "RSYNC_ARGS": _RSYNC_ARGS,
        **{
            f"{driver.upper()}_{name}": types.Unsupported("-1", "0", "NO").lenient()
            for driver in _ADDRESSES
            for name in _THROTTLES
        },
    },
    guarded=(*PLACES, "RESTIC_BWLIMIT"),
)


def check(datastore: Datastore) -> None:
    """Validate the entire template of a backup datastore, and add any warnings to it."""
    template = datastore.template
    checks.validate(_SCHEMA, template)
    required = buckets.REQUIRED if buckets.is_s3(datastore) else _REQUIRED.get(datastore.ds_mad, ())
    for name in required:
        if not types.bare(template.get(name)):
            raise internal_error(f'Datastore template is missing the "{name}" attribute.')
    checks.warn(template, *_SCHEMA.warnings(template))


def has_backup_files(datastore: Datastore) -> bool:
    """Return True for a restic or rsync backup datastore, which stores real files."""
    return datastore.is_backup and datastore.ds_mad in _ADDRESSES


def places(datastore: Datastore) -> dict[str, str]:
    """Return the template's settings for the backup server, login, S3 bucket and temporary files.

    Empty settings are left out.
    """
    return checks.given({name: datastore.template.get(name) for name in PLACES})


def address(datastore: Datastore) -> tuple[str, str]:
    """Return the login user and the backup server.

    For S3, that is "" and the bucket's URL. For drivers other than restic and rsync, the server is
    "".
    """
    if buckets.is_s3(datastore):
        return "", buckets.store(datastore)["bucket"]["url"]
    if datastore.ds_mad not in _ADDRESSES:
        return LOGIN, ""
    user, host = (types.bare(datastore.template.get(it)) for it in _ADDRESSES[datastore.ds_mad])
    return user or LOGIN, host


def repository(datastore: Datastore, name: str = "") -> Repository:
    """Return how hosts reach the datastore's subdirectory ``name``, without credentials."""
    user, host = address(datastore)
    described = Repository(
        datastore=datastore.oid,
        driver=datastore.ds_mad,
        user=user,
        host=host,
        path=f"{datastore.base_path}/{name}".rstrip("/"),
        options=_options(datastore),
    )
    if buckets.is_s3(datastore):
        described["store"] = buckets.store(datastore)
        described["path"] = name
    return described


def scratch(datastore: Datastore) -> str:
    """Return the temporary directory in which a host merges incremental backups.

    That is RESTIC_TMP_DIR or RSYNC_TMP_DIR, or else the datastore's base path.
    """
    path = datastore.template.get(f"{datastore.ds_mad.upper()}_TMP_DIR")
    return _DIRECTORY.read(path, datastore.base_path)


def with_password(call: Call, given: Repository) -> Repository:
    """Return a copy of a restic repository with its password and S3 keys in clear text.

    The result must never be written to the log. ``given`` is returned unchanged if it has another
    driver, or if its datastore is gone.
    """
    datastore = Datastore.load(call.reader, given["datastore"])
    if datastore is None or given["driver"] != "restic":
        return given
    sealing.unseal(call, Datastore.KIND, datastore.template)
    password = datastore.template.get("RESTIC_PASSWORD")
    # OpenNebula's driver drops quotes around it, so its repositories have the password without.
    if len(password) > 1 and {password[0], password[-1]} <= {"'", '"'}:
        password = password[1:-1]
    opened: Repository = {**given, "password": password}
    if store := given.get("store"):
        key, secret = (types.bare(datastore.template.get(name)) for name in buckets.KEYS)
        opened["store"] = store = store.copy()
        store["bucket"] = {**store["bucket"], "access_key": key, "secret_key": secret}
    return opened


def _options(datastore: Datastore) -> list[str]:
    """Return the command-line options for rsync or restic that the template asks for."""
    if datastore.ds_mad == "rsync":
        return list(_RSYNC_ARGS.read(datastore.template.get("RSYNC_ARGS"), ()))
    backend = "s3" if buckets.is_s3(datastore) else "sftp"
    is_path = backend == "s3" and checks.is_yes(datastore.template, "RESTIC_S3_FORCE_PATH_STYLE")
    lookup = ["--option=s3.bucket-lookup=path"] if is_path else []
    return lookup + [
        f"{option.format(backend)}{value}"
        for name, (kind, options) in _RESTIC_OPTIONS.items()
        if (value := kind.read(datastore.template.get(name), -1)) != -1
        for option in options
    ]
