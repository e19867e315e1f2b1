"""Images that stand in for FireEdge and OneFlow: the servers' image with pyzmq and one script."""

import functools
import shutil
import tempfile
from pathlib import Path

import zmq

from tests.e2e import kube, timeouts
from tools.artifacts import images
from tools.envs import clusters

PROGRAMS = ("fireedge", "oneflow")


@functools.cache
def build() -> dict[str, str]:
    """Build and load the images, and return their names by program."""
    cluster, names = clusters.find(), {}
    assert cluster is not None
    base, libraries = images.build()["oned"], Path(zmq.__file__).parent.parent
    with tempfile.TemporaryDirectory() as folder:
        for name in ("zmq", "pyzmq.libs"):
            shutil.copytree(libraries / name, Path(folder, "files", name))
        shutil.copy(Path(__file__).with_name("stand_in.py"), Path(folder, "files"))
        for program in PROGRAMS:
            Path(folder, "Dockerfile").write_text(
                f"FROM {base}\nCOPY files /stand-in\nENV PYTHONPATH=/stand-in\n"
                f'ENTRYPOINT ["python3", "/stand-in/stand_in.py", "{program}"]\n'
            )
            names[program] = f"localhost/onezone/stand-in-{program}:test"
            kube.run("docker", "build", "-qt", names[program], folder, seconds=timeouts.STEP)
    return clusters.load(cluster, names)
