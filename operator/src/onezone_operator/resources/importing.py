"""Builds the containers that import an OpenNebula database with ``onedb import``.

A Job does a dry run, and reports a digest of the source for a user to approve. Then the first
server's init container does the import. It writes a backup to a scratch volume, from which ``onedb
prepare`` starts the zone as from any other.
"""

from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from onezone_operator import naming
from onezone_operator.models.bootstrap import ImportSource
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.configuration import config_digest
from onezone_operator.resources.containers import (
    CONFIG_MOUNT,
    build_config_volume,
    build_confinement,
    build_job_pod,
    build_resources,
    build_user,
)
from onezone_operator.resources.metadata import build_job_annotations, build_metadata, digest
from onezone_operator.resources.outbound import build_outbound_access
from onezone_operator.resources.pod_settings import adapt_pod, build_affinity
from onezone_operator.resources.storages import build_access_to, file_location

SCRATCH_MOUNT = {"name": "import-scratch", "mountPath": "/import"}
CONVERTED = "file:///import/zone.bck"

DRY_RUN_SECONDS = 3600
KEPT_SECONDS = 7 * 86400
"""A finished Job is kept this long. A dry run that is still not approved is then repeated."""

_FILES = "/etc/one/import"
_PASSWORD_KEY = "password"  # noqa: S105 - the name of a key


def secret_keys(source: ImportSource) -> Iterator[tuple[str, str, str]]:
    """Yield (spec field, Secret name, key) for each Secret value that the import reads.

    The credentials of the source's storage are not included.
    """
    yield "oneKeySecretRef", source.one_key_secret_ref.name, naming.ONE_KEY
    if source.oned_conf_secret_ref is not None:
        yield "onedConfSecretRef", source.oned_conf_secret_ref.name, naming.CONFIG_KEY
    if source.mysql is not None:
        yield "mysql.passwordSecretRef", source.mysql.password_secret_ref.name, _PASSWORD_KEY
        if source.mysql.ca_secret_ref is not None:
            yield "mysql.caSecretRef", source.mysql.ca_secret_ref.name, naming.AUTHORITY_KEY


def dry_run_name(zone: OneZone, source: ImportSource) -> str:
    """Return the name of the dry run's Job, with a hash of the settings that affect its result."""
    described = source.model_dump(
        exclude={"storage": {"s3": {"web_identity"}}, "mysql": {"insecure"}}
    )
    inputs: list[object] = [zone.metadata.uid, described, zone.spec.image, config_digest(zone)]
    inputs += [build_resources(zone, zone.spec.job_resources), zone.spec.outbound.model_dump()]
    # These count only if they are set, so that a new field leaves a running Job its name.
    s3 = source.storage.s3 if source.storage else None
    optional = (
        s3.web_identity.model_dump() if s3 and s3.web_identity else None,
        zone.spec.pods.model_dump(exclude_defaults=True),
        build_affinity(zone, is_server=False),
        zone.spec.labels,
        "runAsUser" not in build_user(zone),
        "insecure" if source.mysql and source.mysql.insecure else None,
    )
    inputs += filter(None, optional)
    return naming.import_job_name(zone.name, digest(inputs)[:8])


def build_dry_run_job(zone: OneZone, source: ImportSource) -> Manifest:
    """Build the Job that runs ``onedb import --dry-run``. Its termination message is the result."""
    volumes = [build_config_volume(zone), *build_import_volumes(source)]
    volumes += build_outbound_access(zone.spec.outbound).volumes
    container = _container(zone, source, "--dry-run")
    container["resources"] = build_resources(zone, zone.spec.job_resources)
    pod = build_job_pod(zone, container, volumes, source.storage)
    # With the label of backups, their NetworkPolicy applies, and no Service selects the pod.
    labels = {"app.kubernetes.io/name": "onezone-import", naming.BACKUP_ZONE_LABEL: zone.name}
    evicted = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": build_metadata(
            zone, dry_run_name(zone, source), annotations=build_job_annotations(zone)
        ),
        "spec": {
            "backoffLimit": 0,
            "podFailurePolicy": {"rules": [evicted]},
            "activeDeadlineSeconds": DRY_RUN_SECONDS,
            "ttlSecondsAfterFinished": KEPT_SECONDS,
            "template": adapt_pod(zone, {"metadata": {"labels": labels}, "spec": pod}),
        },
    }


def build_import_container(zone: OneZone, source: ImportSource, approved: str) -> dict[str, Any]:
    """Build the init container that converts the source database to a backup file.

    It fails unless the source still has the digest ``approved``.
    """
    return _container(zone, source, f"--approve={approved}", f"--to={CONVERTED}", "--force")


def build_import_volumes(source: ImportSource) -> list[dict[str, Any]]:
    """Return the import container's volumes: scratch space, Secrets and the source's storage.

    The caller adds those of oned.conf and ``spec.outbound``.
    """
    files = [
        {"secret": {"name": name, "items": [{"key": key, "path": key}]}}
        for _, name, key in secret_keys(source)
        if key != _PASSWORD_KEY
    ]
    return [
        {"name": SCRATCH_MOUNT["name"], "emptyDir": {}},
        {"name": "import-files", "projected": {"defaultMode": 0o440, "sources": files}},
        *build_access_to(source.storage, read_only=True).volumes,
    ]


def _container(zone: OneZone, source: ImportSource, *options: str) -> dict[str, Any]:
    """Build the container that runs ``onedb import`` with these additional options."""
    access = build_access_to(source.storage, read_only=True)
    access += build_outbound_access(zone.spec.outbound)
    command = ["onedb", "import", _location(source), *options]
    command += [f"--config={CONFIG_MOUNT['mountPath']}", f"--one-key={_FILES}/{naming.ONE_KEY}"]
    if source.oned_conf_secret_ref is not None:
        command.append(f"--old-config={_FILES}/{naming.CONFIG_KEY}")
    if source.keep_unsupported:
        command.append("--keep-unsupported")
    environment = [{"name": "TMPDIR", "value": SCRATCH_MOUNT["mountPath"]}, *access.environment]
    if source.mysql is not None:
        password = {"name": source.mysql.password_secret_ref.name, "key": _PASSWORD_KEY}
        environment.append({"name": "MYSQL_PWD", "valueFrom": {"secretKeyRef": password}})
    return {
        "name": naming.IMPORT_CONTAINER,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": [*command, "--short-report=/dev/termination-log"],
        "env": environment,
        "resources": build_resources(zone),
        "securityContext": build_confinement(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [
            CONFIG_MOUNT,
            SCRATCH_MOUNT,
            {"name": "import-files", "mountPath": _FILES, "readOnly": True},
            *access.mounts,
        ],
    }


def _location(source: ImportSource) -> str:
    """Return the URL of the database to import: a file, or MySQL without the password."""
    if (mysql := source.mysql) is None:
        assert source.storage is not None
        assert source.file is not None
        return file_location(source.storage, "", source.file)
    query = "?insecure=yes" if mysql.insecure else ""
    if mysql.ca_secret_ref:
        query = f"?ca={_FILES}/{naming.AUTHORITY_KEY}"
    user, database = (quote(each, safe="") for each in (mysql.user, mysql.database))
    return f"mysql://{user}@{mysql.address}/{database}{query}"
