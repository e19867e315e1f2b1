"""Which servers are taken for copies when they start."""

import pytest

from oned.config import load_config, load_environment
from oned.raft.types import Configuration, Member
from oned.server.moves.displacement import find_copy_suspicion

POD = "zone-0.zone-servers.front.svc:2635"
DRILL = "zone-0.zone-servers.drill.svc:2635"


@pytest.mark.parametrize(
    ("registered", "variables", "is_certain"),
    [
        (["a:2635", "b:2635"], {}, None),
        (["a:2635", "b:2635"], {"SERVER_PEER": "A:2635"}, None),
        (["a:2635", "b:2635"], {"SERVER_PEER": "a:2636"}, False),
        (["a:2635", "b:2635"], {"SERVER_ENDPOINT": "http://c:2633/RPC2"}, False),
        (["a:2635", "b:2635"], {"SERVER_PEER": "c:2635", "SERVER_NAME": "new"}, None),
        (["a:2635"], {"SERVER_PEER": "c:2635"}, None),
        ([], {"SERVER_PEER": DRILL, "NAMESPACE": "drill"}, None),
        ([POD, "b:2635"], {"SERVER_PEER": POD, "NAMESPACE": "front"}, None),
        ([POD], {"SERVER_PEER": DRILL, "NAMESPACE": "drill"}, True),
        ([POD], {"SERVER_PEER": POD, "NAMESPACE": "drill"}, True),
        ([POD], {"SERVER_PEER": POD, "NAMESPACE": "drill", "SERVER_NAME": "removed"}, True),
        ([POD], {"SERVER_PEER": POD.replace("zone", "copy"), "NAMESPACE": "front"}, True),
    ],
)
def test_suspicion(tmp_path, registered, variables, is_certain):
    (tmp_path / "oned.conf").write_text('FEDERATION = [ SERVER_ID = "AUTO" ]')
    config = load_config(tmp_path / "oned.conf")
    variables = {"SERVER_NAME": "zone-0", **variables}
    environment = load_environment(config, {f"ONED_{name}": variables[name] for name in variables})
    members = tuple(
        Member(number, f"zone-{number}", "", peer, disk=str(number), voter=True)
        for number, peer in enumerate(registered)
    )
    suspicion = find_copy_suspicion(Configuration(members), config, environment)
    assert (suspicion and suspicion.is_certain) is is_certain
