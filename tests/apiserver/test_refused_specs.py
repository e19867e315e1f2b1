"""What a OneZone may not say is refused by the API server, with a message that says why."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.operatorlab.lab import ZONES, Lab
from lab.processes import BenchmarkError

ROOT = Path(__file__).resolve().parents[2]
REFUSED = yaml.safe_load((ROOT / "tests" / "operator" / "data" / "refused.yaml").read_text())
NAMESPACE = "onezone-system"


def attempt(lab: Lab, name: str, spec: dict[str, Any]) -> None:
    """Create it as ``kubectl`` does, as a dry run."""
    manifest = {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": "OneZone",
        "metadata": {"name": name},
        "spec": spec,
    }
    path = f"{ZONES}/namespaces/{NAMESPACE}/onezones?dryRun=All&fieldValidation=Strict"
    lab.api.request("POST", path, manifest)


def test_a_spec_that_says_nothing_is_accepted(lab: Lab):
    attempt(lab, "zone", {})


@pytest.mark.parametrize("access", [{"credentialsSecretRef": {"name": "s3"}}, {"webIdentity": {}}])
def test_a_standby_may_archive_into_another_bucket_of_the_same_store(lab: Lab, access: dict):
    store = {"endpoint": "https://s3.example.com", **access}
    first, second = ({"storage": {"s3": {"bucket": it, **store}}} for it in ("first", "second"))
    attempt(lab, "zone", {"standby": {"zoneName": "primary", **first}, "archive": second})


def test_a_standby_may_be_federated(lab: Lab):
    standby = {"zoneName": "primary", "storage": {"volume": {"claimName": "archive"}}}
    attempt(lab, "zone", {"standby": standby, "federation": {"keepAccounts": True}})


def test_only_a_restore_rolls_accounts_back(lab: Lab):
    def ask(**spec: str) -> None:
        manifest = {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": "OneZoneTask",
            "metadata": {"name": "task"},
            "spec": {"zoneRef": {"name": "zone"}, "rollBackAccounts": True, **spec},
        }
        path = f"{ZONES}/namespaces/{NAMESPACE}/onezonetasks?dryRun=All&fieldValidation=Strict"
        lab.api.request("POST", path, manifest)

    ask(type="Restore", location="s3://backups/zone.bck")
    with pytest.raises(BenchmarkError, match="rollBackAccounts belongs to type Restore"):
        ask(type="RecoverQuorum")


@pytest.mark.parametrize("case", REFUSED, ids=lambda case: case["title"])
def test_refused(lab: Lab, case: dict[str, Any]):
    with pytest.raises(BenchmarkError) as refusal:
        attempt(lab, case.get("name", "zone"), case["spec"])
    quoted = json.dumps(case["message"])[1:-1]
    assert quoted in str(refusal.value)
