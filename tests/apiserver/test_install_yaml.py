"""A release's install.yaml installs on an empty cluster with a plain `kubectl apply`."""

from pathlib import Path

import pytest

from lab import oldest
from lab.goprograms import KUBERNETES
from lab.operatorlab.apiserver import ApiServer
from tests.publishing import samples
from tools import commands


@pytest.mark.timeout(300)
def test_it_applies_and_applies_again(tmp_path: Path):
    manifests = samples.with_chart(tmp_path / "dist").folder / "install.yaml"
    (tmp_path / "kubectl").symlink_to(KUBERNETES.binary())
    version = oldest.KUBERNETES_WITH_POLICIES if oldest.IS_CHOSEN else None
    with ApiServer(audit=False, version=version) as api:
        login = api.kubeconfig("installer", groups=("system:masters",))

        def kubectl(*words: object) -> str:
            options = (f"--kubeconfig={login}", f"--cache-dir={tmp_path}", "--warnings-as-errors")
            return commands.output(tmp_path / "kubectl", *options, *words)

        created = kubectl("apply", "-f", manifests).splitlines()
        assert {line.split()[-1] for line in created} == {"created"}
        kubectl("wait", "--for=condition=Established", "crd", "--all", "--timeout=60s")
        assert kubectl("diff", "-f", manifests) == ""
        kubectl("apply", "--server-side", "-f", manifests)
        kubectl("get", "deployment/onezone-operator", "--namespace=onezone-system")
        assert kubectl("get", "deployments,roles,serviceaccounts", "--output=name") == ""
