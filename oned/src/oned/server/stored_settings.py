"""Compares oned.conf and ``one_key`` with what a zone's database holds."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from oned.config import Config, Environment
from oned.errors import ConfigError
from oned.model.common import sealing
from oned.model.tables.entry import Reader
from oned.model.zones import LOCAL_ZONE
from oned.resources.datastores import Datastore
from oned.transactions.vault import Vault


def check_zone_id(config: Config) -> None:
    """Raise ``ConfigError`` unless oned.conf has the ID that every database gives its own zone."""
    if (wanted := config.federation.zone_id) != LOCAL_ZONE:
        raise ConfigError(
            f"{config.path}: FEDERATION/ZONE_ID is {wanted}, but the zone in the database has the"
            f" ID {LOCAL_ZONE}, and its ACL rules would not apply. Set ZONE_ID = {LOCAL_ZONE}"
        )


def key_files(config: Config, environment: Environment) -> tuple[Path, Path]:
    """Where a server looks for the key of encrypted attributes, in this order."""
    return environment.key_file, config.peer.directory / environment.key_file.name


def warnings(reader: Reader, config: Config, environment: Environment) -> Iterator[str]:
    """Yield the settings that contradict the database, but let a server do most of its work."""
    yield from key_warnings(reader, config, environment)
    for (body,) in reader.rows("SELECT body FROM datastore_pool ORDER BY oid"):
        datastore = Datastore.parse(str(body))
        if Path(datastore.base_path).parent != config.datastore_location:
            yield (
                f"DATASTORE_LOCATION is {config.datastore_location}, but datastore {datastore.oid}"
                f" stays in {datastore.base_path}. The setting applies only to new datastores"
            )
            break


def key_warnings(reader: Reader, config: Config, environment: Environment) -> Iterator[str]:
    """Say how to get the zone's key, if this server lacks it."""
    places = key_files(config, environment)
    present = [it for it in places if it.exists()]
    if sealing.is_zones_key(reader, Vault(present).cipher() if present else None):
        return
    problem = f"{present[0]} is not the zone's key" if present else "one_key is missing"
    if environment.pod_name:
        zone = environment.pod_name.rpartition("-")[0]
        remedy = (
            f"Put the original one_key into the Secrets {zone}-peers and {zone}-auth (or that of"
            " spec.credentialsSecretRef), and delete the pods one by one"
        )
    else:
        remedy = (
            f"Copy .one/one_key from another server of the zone, or from a backup of its files, to"
            f" {(present or places)[0]}, and restart oned"
        )
    yield (
        f"{problem}. Without the right key, encrypted attributes such as CONTEXT/PASSWORD cannot"
        f" be used or set, and VMs that have one do not boot. {remedy}"
    )
