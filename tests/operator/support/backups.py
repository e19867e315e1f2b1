"""A model of what Kubernetes does with backup Jobs, and of the storage that they write into."""

import json
from dataclasses import dataclass, field
from typing import Any

from onezone_operator import naming
from tests.operator.support.cluster import NAMESPACE, ZONE, Disk, ViolationError
from tests.operator.support.servers import Servers

BACKUP_SPEC = {
    "zoneRef": {"name": ZONE},
    "storage": {"volume": {"claimName": "backups"}},
    "deletionPolicy": "Delete",
}
FOUND = {"digest": "0123456789abcdef", "version": "7.0.0", "objects": {"VM": 3, "HOST": 2}}


@dataclass
class Backups(Servers):
    """Jobs run for some ticks, read from a server, and leave a file or an error."""

    stored: dict[str, int] = field(default_factory=dict)
    """Files, and the last entry in each."""
    taken_from: list[str] = field(default_factory=list)
    """Servers that backups were taken from."""
    job_takes: int = 1
    """Ticks that a Job runs."""
    job_failures: int = 0
    """The next so many Jobs fail."""
    import_report: dict[str, Any] = field(default_factory=lambda: {"status": "ready", **FOUND})
    """The result of a dry run."""

    def run_jobs(self) -> None:
        """Advance the Jobs and their owners by one second."""
        owners = {live["metadata"]["uid"] for live in self.objects.values()}
        for (kind, name), job in list(self.objects.items()):
            if kind != "Job":
                continue
            if job["metadata"]["ownerReferences"][0]["uid"] not in owners:
                del self.objects[(kind, name)]
                self.job_pods.pop(name, None)
            elif "status" not in job:
                if "left" not in job and not self.admits(job, "Pod", name, job["spec"]["template"]):
                    continue
                job["left"] = job.get("left", self.job_takes) - 1
                if job["left"] < 0:
                    self._finish(name, job)

    def _finish(self, name: str, job: dict[str, Any]) -> None:
        spec = job["spec"]["template"]["spec"]
        assert spec["automountServiceAccountToken"] is False
        command = spec["containers"][0]["command"]
        assert ("serviceAccountName" in spec) == command[-1].startswith("--to-secret")
        self._check_let_through(spec)
        if self.job_failures:
            self.job_failures -= 1
            words = {"error": "no space left"}
        elif command[:2] == ["onedb", "import"]:
            assert "--dry-run" in command
            words = self.import_report
        elif command[:2] == ["onedb", "restore-check"]:
            words = self.check_source(spec)
        elif command[:2] == ["onedb", "backup"]:
            words = self._back_up(command)
        else:
            assert command[:2] == ["onedb", "backup-delete"]
            self._delete(command[2])
            words = {}
        outcome = "Failed" if "error" in words else "Complete"
        job["status"] = {"conditions": [{"type": outcome, "status": "True"}]}
        labels = job["spec"]["template"]["metadata"]["labels"]
        assert naming.ZONE_LABEL not in labels, "the pod would be taken for a server"
        message = {"terminated": {"message": json.dumps(words) if words else ""}}
        self.job_pods[name] = {
            "metadata": {
                "name": f"{name}-x",
                "labels": labels,
                "ownerReferences": [{"uid": job["metadata"]["uid"]}],
            },
            "status": {"containerStatuses": [{"name": "onedb", "state": message}]},
        }

    def check_source(self, spec: dict[str, Any]) -> dict[str, Any]:
        """Run the check before a restore: ``support.sealing`` really opens the file."""
        return {}

    def _check_let_through(self, spec: dict[str, Any]) -> None:
        """Check that the Jobs' NetworkPolicy, if there is one, allows the store's port."""
        policy = self.objects.get(("NetworkPolicy", naming.backups_policy_name(ZONE)))
        variables = {each["name"]: each.get("value") for each in spec["containers"][0]["env"]}
        if policy is None or "AWS_ENDPOINT_URL" not in variables:
            return
        wanted = int(str(variables["AWS_ENDPOINT_URL"]).rpartition(":")[2])
        ports = [each["port"] for rule in policy["spec"]["egress"] for each in rule["ports"]]
        if wanted not in ports:
            raise ViolationError(f"no policy lets the Job through to port {wanted}: {ports}")

    def _back_up(self, command: list[str]) -> dict[str, Any]:
        location, server = (command[command.index(each) + 1] for each in ("--to", "--server"))
        name = server.partition("://")[2].partition(".")[0]
        scheme = server.partition("://")[0]
        assert server == f"{scheme}://{name}.{ZONE}-servers.{NAMESPACE}.svc:2633/RPC2"
        assert name not in self.running() or scheme in self.schemes(name)
        disk = self.disks.get(name, Disk())
        if name not in self.running() or not disk.initialised:
            return {"error": f"{server}: Connection refused"}
        self.stored[location] = disk.commit
        self.taken_from.append(name)
        return {
            "location": location,
            "zone_uuid": disk.zone_uuid,
            "index": disk.commit,
            "size": 1000,
            "sha256": "0" * 64,
            "verified": "--verify" in command,
        }

    def _delete(self, location: str) -> None:
        others = [each for each in self.good_locations() if each != location]
        if location in self.stored and not others:
            raise ViolationError(f"the last good backup is deleted: {location}")
        self.stored.pop(location, None)

    def good_locations(self) -> list[str]:
        """The files of the backups whose status reports success."""
        return [
            live["status"]["location"]
            for (kind, _), live in self.objects.items()
            if kind == naming.BACKUP_KIND
            and any(
                each["status"] == "True"
                for each in (live.get("status") or {}).get("conditions") or []
            )
        ]

    def check_delete_backup(self, name: str) -> None:
        live = self.objects[(naming.BACKUP_KIND, name)]
        location = (live.get("status") or {}).get("location")
        if location in self.stored and live["spec"].get("deletionPolicy") == "Delete":
            raise ViolationError(f"the file of {name} is left over")
        if naming.SCHEDULED_ANNOTATION not in live["metadata"].get("annotations", {}):
            raise ViolationError(f"{name}, which a user made, is deleted")
        self.objects.pop((naming.BACKUP_KIND, name))

    def ask_backup(self, name: str, **spec: Any) -> None:
        """Create a OneZoneBackup."""
        self.put(naming.BACKUP_KIND, name, {"spec": {**BACKUP_SPEC, **spec}})

    def add_taken(self, name: str, moment: str) -> None:
        """A scheduled backup that succeeded long ago."""
        location = f"file:///backups/{ZONE}/{name}.bck"
        self.ask_backup(name)
        live = self.objects[(naming.BACKUP_KIND, name)]
        live["metadata"]["annotations"] = {naming.SCHEDULED_ANNOTATION: moment}
        condition = {
            "type": "Succeeded",
            "status": "True",
            "reason": "Done",
            "lastTransitionTime": moment,
        }
        live["status"] = {
            "startedAt": moment,
            "completedAt": moment,
            "attempts": 1,
            "location": location,
            "storage": BACKUP_SPEC["storage"],
            "verified": True,
            "conditions": [condition],
        }
        self.stored[location] = 1
