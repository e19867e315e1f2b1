"""A modelled cluster whose backups are really sealed and opened, by the code of ``oned``."""

import base64
import tempfile
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from oned.base.errors import StorageError
from oned.storage.sealed import backups, keys
from onezone_operator.kube.apply import secret_data
from onezone_operator.kube.sealing_keys import create_recovery_key, derive_sealing_key
from onezone_operator.models.observed import ServerReport
from onezone_operator.models.sealing import BUNDLE_KEY
from tests.operator.support.settling import settle
from tests.operator.support.world import World

KEY = create_recovery_key()
KEY_REFERENCE = {"recoveryKeySecretRef": {"name": "onezone-recovery"}}
BUCKET = {
    "s3": {
        "bucket": "backups",
        "endpoint": "http://store:9000",
        "credentialsSecretRef": {"name": "onezone-s3"},
    }
}
SPEC: dict[str, Any] = {
    "replicas": 1,
    "logLevel": "debug",
    "tls": {"enabled": True, "dnsNames": ["cloud.example"]},
    "endpoint": {"type": "NodePort", "nodePort": 30633},
    "hooks": {"configMapRef": {"name": "onezone-hooks"}},
    "ldap": {"secretRef": {"name": "onezone-ldap"}},
    "config": {"DB": {"PASSWD": {"secretKeyRef": {"name": "onezone-db", "key": "password"}}}},
    "backup": {"storage": BUCKET, "schedule": "0 2 * * *"},
    "networkPolicy": {"enabled": True},
    "sealing": {"secretRef": {"name": "onezone-sealing"}},
}


@dataclass
class SealedWorld(World):
    files: dict[str, bytes] = field(default_factory=dict)
    """Sealed backups, by location."""
    is_original_alive: bool = False

    def put_secret(self, name: str, **values: str) -> None:
        data = {key: base64.b64encode(text.encode()).decode() for key, text in values.items()}
        self.put("Secret", name, {"data": data})

    def secret(self, name: str) -> dict[str, bytes]:
        return secret_data(self.objects["Secret", name])

    def names(self, kind: str) -> set[str]:
        return {name for other, name in self.objects if other == kind}

    def _report(self, name: str) -> ServerReport:
        report = super()._report(name)
        return replace(report, activation="inactive") if self.is_original_alive else report

    def _mounted(self, pod: dict[str, Any], name: str) -> dict[str, bytes]:
        (volume,) = (volume for volume in pod["volumes"] if volume["name"] == name)
        return self.secret(volume["secret"]["secretName"])

    def _back_up(self, command: list[str]) -> dict[str, Any]:
        report = super()._back_up(command)
        if "error" in report or "--require-deposit" not in command:
            return report
        mounted = self._mounted(self.objects["Pod", self.taken_from[-1]]["spec"], "sealing")
        assert command[-1] in mounted
        files = {f"etc/sealing/{name}": backups.File(data) for name, data in mounted.items()}
        with tempfile.TemporaryDirectory() as directory:
            key, file = Path(directory, "key"), Path(directory, "zone.bck")
            key.write_bytes(mounted[keys.SEALING_KEY])
            file.write_bytes(b"the database")
            manifest = backups.Manifest(self.zone().status.zone_uuid, files=files)
            backups.seal(file, file, manifest, keys.SealingKey.read(key))
            self.files[report["location"]] = file.read_bytes()
        return report

    def check_source(self, spec: dict[str, Any]) -> dict[str, Any]:
        command = spec["containers"][0]["command"]
        if all(volume["name"] != "recovery-key" for volume in spec["volumes"]):
            return {"error": f"{command[2]} needs its recovery key"}
        with tempfile.TemporaryDirectory() as directory:
            key, file = Path(directory, "key"), Path(directory, "zone.bck")
            key.write_bytes(self._mounted(spec, "recovery-key")[keys.RECOVERY_KEY])
            file.write_bytes(self.files[command[2]])
            try:
                manifest = backups.unseal(file, file, keys.RecoveryKey.read(key))
            except StorageError as error:
                return {"error": str(error)}
        if command[-1].startswith("--to-secret="):
            secret = self.objects["Secret", command[-1].partition("=")[2]]
            bundle = manifest.files[f"kubernetes/{BUNDLE_KEY}"].content
            secret["data"] = {BUNDLE_KEY: base64.b64encode(bundle).decode()}
            self.touch(secret)
        return {}


async def sealed_zone(**spec: Any) -> SealedWorld:
    """Return a zone with ``SPEC`` that has taken its first scheduled backup."""
    world = SealedWorld()
    world.put_secret("onezone-sealing", sealing_key=derive_sealing_key(KEY))
    world.put_secret("onezone-ldap", **{"ldap_auth.conf": "the directory's password"})
    world.put_secret("onezone-db", password="the database's password")
    world.put_secret("onezone-s3", AWS_ACCESS_KEY_ID="id")
    world.put("ConfigMap", "onezone-hooks", {"data": {"greet": "#!/bin/sh"}})
    world.declare(**SPEC | spec)
    await settle(world)
    return world


def empty_cluster(
    lost: SealedWorld, *, key: str = KEY, restore: dict[str, Any] | None = None, **spec: Any
) -> SealedWorld:
    """Return a cluster with only a key, the bucket's Secret, and a OneZone for the last backup."""
    world = SealedWorld(files=dict(lost.files))
    world.put_secret("onezone-recovery", recovery_key=key)
    world.put_secret("onezone-s3", AWS_ACCESS_KEY_ID="id")
    source = {"location": [*lost.files][-1], "storage": BUCKET, **KEY_REFERENCE, **(restore or {})}
    world.put("OneZone", "zone", {"spec": {"bootstrap": {"restore": source}, **spec}})
    return world
