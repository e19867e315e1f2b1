"""Compares oned.conf and ``one_key`` with what a zone's database holds."""

from collections.abc import Iterator
from pathlib import Path

from oned.base.errors import ConfigError
from oned.config import Config, Environment
from oned.model.common import sealing
from oned.model.federation import membership
from oned.model.tables.entry import Reader
from oned.model.zones import Zone
from oned.resources.datastores import Datastore
from oned.resources.federation.settings import contradiction
from oned.transactions.vault import Vault


def check_zone_id(config: Config, reader: Reader | None = None) -> None:
    """Raise ``ConfigError`` if oned.conf's FEDERATION contradicts the zone's ID or role.

    The zone is the one in ``reader``, or a new, standalone zone if that is None.
    """
    own = membership.ALONE if reader is None else membership.read(reader)
    if problem := contradiction(config, own.zone_id, own.role):
        raise ConfigError(problem)


def key_files(config: Config, environment: Environment) -> tuple[Path, Path]:
    """Return the paths at which a server looks for ``one_key``, the encryption key, in order."""
    return environment.key_file, config.peer.directory / environment.key_file.name


def backups_key_file(key_file: Path) -> Path:
    """Return where a restore keeps a backup's ``one_key`` that differs from ``key_file``."""
    return key_file.with_name(f"{key_file.name}.of-backup")


def warnings(reader: Reader, config: Config, environment: Environment) -> Iterator[str]:
    """Yield the settings that contradict the database, but let a server do most of its work."""
    yield from key_warnings(reader, config, environment)
    yield from _master_warnings(reader, config)
    for (body,) in reader.rows("SELECT body FROM datastore_pool ORDER BY oid"):
        datastore = Datastore.parse(str(body))
        if Path(datastore.base_path).parent != config.datastore_location:
            yield (
                f"DATASTORE_LOCATION is {config.datastore_location}, but datastore {datastore.oid}"
                f" stays in {datastore.base_path}. The setting applies only to new datastores"
            )
            break


def _master_warnings(reader: Reader, config: Config) -> Iterator[str]:
    """Yield a warning if MASTER_ONED is not the stored endpoint of the federation's master."""
    url = config.federation.master_oned
    epoch = membership.read(reader).epoch
    master = Zone.load(reader, epoch.master.zone_id) if epoch and url else None
    if master is not None and (endpoint := master.template.get("ENDPOINT")) != url:
        yield f"FEDERATION/MASTER_ONED is {url}, but the master is zone {master.oid}, {endpoint}"


def key_warnings(reader: Reader, config: Config, environment: Environment) -> Iterator[str]:
    """Yield a warning, with the remedy, if this server lacks the zone's encryption key."""
    places = key_files(config, environment)
    present = [it for it in places if it.exists()]
    if sealing.is_zones_key(reader, Vault(present).cipher() if present else None):
        return
    problem = f"{present[0]} is not the zone's key" if present else "one_key is missing"
    if present and (kept := backups_key_file(present[0])).exists():
        if sealing.is_zones_key(reader, Vault([kept]).read()):
            yield (
                f"{problem} yet, so encrypted attributes cannot be used or set. Once the zone has a"
                f" leader, run 'onezone adopt-key --old {kept}'"
            )
            return
    if environment.pod_name:
        zone = environment.pod_name.rpartition("-")[0]
        remedy = (
            f"Put the original one_key into the Secrets {zone}-peers and {zone}-auth (or that of"
            " spec.credentialsSecretRef), and delete the pods one by one"
        )
    else:
        remedy = (
            f"Copy .one/one_key from another server of the zone, or from a backup of its files, to"
            f" {(present or places)[0]}, which needs no restart"
        )
    yield (
        f"{problem}. Without the right key, encrypted attributes such as CONTEXT/PASSWORD cannot"
        f" be used or set, and VMs that have one do not boot. {remedy}. If the file is"
        " meant to replace the original, run 'onezone adopt-key --old FILE' instead"
    )
