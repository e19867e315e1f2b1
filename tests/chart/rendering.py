"""Runs Helm on the operator's chart."""

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "charts" / "onezone-operator"
LAB_HELM = Path.home() / ".cache" / "kindlab" / "bin" / "helm"
HELM = shutil.which("helm") or (str(LAB_HELM) if LAB_HELM.exists() else None)
needs_helm = pytest.mark.skipif(HELM is None, reason="no helm: make up builds one")


def helm(*words: object) -> subprocess.CompletedProcess[str]:
    command = [str(HELM), *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=50)


def render(*settings: str) -> list[dict[str, Any]]:
    options = [word for setting in settings for word in ("--set-json", setting)]
    done = helm("template", "here", CHART, "-n", "there", "--kube-version", "1.35", *options)
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.safe_load_all(done.stdout) if each]
