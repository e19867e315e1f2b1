"""A remote hook's script is copied from the leader, and runs on the event's host."""

from base64 import b64decode

import pytest

from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.servers import Servers

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

HOOK = """
NAME = remote
TYPE = state
RESOURCE = HOST
STATE = DISABLED
REMOTE = YES
COMMAND = "site/where.sh"
ARGUMENTS = "$TEMPLATE"
ARGUMENTS_STDIN = YES
"""


def test_a_script_runs_on_the_host(cloud: Cloud, zone: Servers) -> None:
    host = cloud.lab.hosts[0]
    for directory in zone.state_directories():
        script = directory / "remotes/hooks/site/where.sh"
        script.parent.mkdir(parents=True)
        script.write_text("#!/bin/sh\nuname -n\nbase64 -d | head -c 6\nexit 3\n")
    hook = cloud.call("hook.allocate", HOOK)
    cloud.call("host.status", cloud.host_id(host), 1)
    settle(lambda: None if cloud.info("hook", hook).findtext(".//CODE") else "no result")
    cloud.call("host.status", cloud.host_id(host), 0)
    record = cloud.info("hook", hook)
    assert record.findtext(".//CODE") == "3", b64decode(record.findtext(".//STDERR", ""))
    output = b64decode(record.findtext(".//STDOUT", "")).decode()
    assert output.split() == [host.run("uname", "-n").strip(), "<HOST>"]
