"""What Helm makes of the chart."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import yaml

from lab import oldest
from lab.goprograms import HELM

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "charts" / "onezone-operator"
RENDER_SECONDS = 50
KUBE_VERSION = oldest.KUBERNETES if oldest.IS_CHOSEN else "1.35"


def render(release: str, namespace: str, *settings: str) -> list[dict[str, Any]]:
    """The chart's objects."""
    helm = shutil.which("helm") or HELM.binary()
    chart = os.environ.get("ONEZONE_TESTED_CHART", CHART)  # pytest --against
    options = [word for setting in settings for word in ("--set", setting)]
    done = subprocess.run(
        [
            helm, "template", release, chart, "-n", namespace, "--kube-version", KUBE_VERSION,
            *options,
        ],
        capture_output=True,
        text=True,
        check=True,
        timeout=RENDER_SECONDS,
    )  # fmt: skip
    return [each for each in yaml.safe_load_all(done.stdout) if each]
