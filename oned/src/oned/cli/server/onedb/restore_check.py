"""``onedb restore-check``: verifies that a backup, or a point in an archive, can be restored.

The Kubernetes operator runs it in a Job before it stops or creates a zone.
"""

import base64
import http.client
import json
import os
import time
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import quote

import click

from oned.agent.trust import client_context
from oned.base.errors import StorageError
from oned.cli.command import argument
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.onedb import sources
from oned.cli.server.onedb.archive import target_options
from oned.cli.server.onedb.group import onedb, recovery_key_option, scratch_in, scratch_option
from oned.cli.settings import default_path
from oned.cli.terminal import echo
from oned.leader_hooks.kubernetes import SERVICE_ACCOUNT
from oned.server import restoring
from oned.storage.archive import targets
from oned.storage.sealed.backups import Manifest
from oned.storage.sealed.keys import Keyring

_FOLDER = "kubernetes/"
_REQUEST_SECONDS = 15
_PAUSE_SECONDS = (0, 1, 2, 4, 8)
"""The pause before each attempt to write the Secret.

A new Role or NetworkPolicy takes a moment to admit the pod.
"""


@onedb.command("restore-check")
@argument("location")
@target_options
@recovery_key_option
@click.option(
    "--to-secret",
    metavar="NAME",
    help="In a pod: copy the operator's files from a sealed backup into this existing Secret",
)
@scratch_option
def check_restore(
    location: str, scratch: Path, *, recovery_key: Path | None, to_secret: str | None, **point: Any
) -> None:
    """Verify that a backup, or a point in an archive, can be restored. It needs no oned.conf."""
    keyring = Keyring.of(default_path(), recovery_key)
    with ends_in_order(), scratch_in(scratch) as directory:
        source, manifest = sources.fetch(location, targets.parse(**point), Path(directory), keyring)
        index = restoring.rehearse(source).index
    if to_secret is not None:
        _fill_secret(to_secret, _operator_files(location, manifest))
    echo(f"{location} can be restored, up to entry {index}.")


def _operator_files(location: str, manifest: Manifest | None) -> dict[str, str]:
    """Return the operator's files in a sealed backup by name, base64-encoded for a Secret.

    Raises:
        StorageError: the backup has none.
    """
    data = {
        name.removeprefix(_FOLDER): base64.b64encode(file.content).decode()
        for name, file in (manifest.files if manifest else {}).items()
        if name.startswith(_FOLDER)
    }
    if not data:
        raise StorageError(
            f"{location} has no OneZone, as it was not sealed on Kubernetes. 'onedb unseal' gives"
            " the plain backup and the keys of a zone on bare metal"
        )
    return data


def _fill_secret(name: str, data: dict[str, str]) -> None:
    """Add values to a Secret of the pod's namespace, with the pod's token."""
    try:
        host, port = (os.environ[f"KUBERNETES_SERVICE_{part}"] for part in ("HOST", "PORT"))
        namespace = (SERVICE_ACCOUNT / "namespace").read_text().strip()
        token = (SERVICE_ACCOUNT / "token").read_text().strip()
        context = client_context(SERVICE_ACCOUNT / "ca.crt")
    except (KeyError, OSError) as error:
        raise StorageError(f"--to-secret works only in a pod that has a token: {error}") from None
    path = f"/api/v1/namespaces/{namespace}/secrets/{quote(name, safe='')}"
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/merge-patch+json"}
    for pause in _PAUSE_SECONDS:
        time.sleep(pause)
        server = http.client.HTTPSConnection(
            host, int(port), timeout=_REQUEST_SECONDS, context=context
        )
        try:
            with closing(server):
                server.request("PATCH", path, json.dumps({"data": data}), headers)
                answer = server.getresponse()
        except (OSError, http.client.HTTPException) as error:
            failure = str(error)
            continue
        if answer.status == http.client.OK:
            return
        failure = f"{answer.status} {answer.reason}"  # Its body might quote the values.
    raise StorageError(f"Secret {name} cannot be written: {failure}")
