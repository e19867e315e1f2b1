"""The images' programs start from bytecode, the standard library's included."""

import shlex

import pytest

from onezone_operator.resources.startup import build_startup_probe
from tests import bytecode
from tests.e2e import kube, timeouts
from tools.artifacts import images

pytestmark = [timeouts.limit(180), pytest.mark.usefixtures("cluster")]

PROBE = build_startup_probe(seconds=0)["exec"]["command"]
PROGRAMS = {
    "oned": f"""
        python3 -v -c '{bytecode.IMPORT_SERVER}'
        python3 -v /opt/onezone/bin/oned serve --help
        python3 -v /opt/onezone/bin/onevm list --help
        python3 -v {shlex.join(PROBE[1:])} || [ $? = 1 ]  # No server answers it.
    """,
    "operator": """
        python3 -v /opt/onezone/bin/onezone-operator run --help
        python3 -v -c 'import onezone_operator.handlers.application'
        python3 -v -c 'import onezone_operator.cleaner.service'
    """,
}
WITH_OTHER_TIMES = """
    find /usr /opt -name '*.py' -exec touch --no-create --date=@1 {} +
    exec setpriv --reuid=10001 --regid=10001 --clear-groups sh -ec "$1" 2>&1
"""
"""Runs a script as the pods' user, after it has changed the sources' times, as a builder may.

That also invalidates the bytecode of Debian's packages, which the default base image lacks.
"""


@pytest.mark.parametrize("target", images.TARGETS)
def test_a_start_compiles_no_source_file(target: str) -> None:
    container = ("--rm", "--network=none", "--user=0", "--entrypoint=sh", images.build()[target])
    script = ("-ec", WITH_OTHER_TIMES, "sh", PROGRAMS[target])
    trace = kube.run("docker", "run", *container, *script, seconds=timeouts.STEP)
    assert bytecode.compiled_sources(trace) == []
