"""``python tools/cluster``, which released guides name. It runs ``tools.envs.cluster``."""

import subprocess
import sys
from pathlib import Path

command = [sys.executable, "-m", "tools.envs.cluster", *sys.argv[1:]]
sys.exit(subprocess.call(command, cwd=Path(__file__).resolve().parents[2]))
