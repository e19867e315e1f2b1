"""The databases of a federation's zones, whose shared tables are copies of the master's."""

from copy import deepcopy

from lab.opennebula.database import Database

SHARED = ("USER", "GROUP", "VDC", "ZONE", "MARKETPLACE", "MARKETPLACEAPP")


def add_zone(master: Database, name: str, *servers: str) -> int:
    """Register a zone, with the host names of its servers."""
    pool = [
        {"ID": number, "NAME": host, "ENDPOINT": f"http://{host}:2633/RPC2"}
        for number, host in enumerate(servers)
    ]
    template = {"ENDPOINT": "http://localhost:2633/RPC2"}
    return master.add("ZONE", name, STATE=0, TEMPLATE=template, SERVER_POOL={"SERVER": pool})


def slave_of(master: Database) -> Database:
    """Return a new zone's database after ``onedb restore --federated``."""
    slave = Database("{}.{}".format(*master.version))
    for root in SHARED:
        slave.objects[root] = deepcopy(master.objects[root])
        slave.last_ids[root] = master.last_ids[root]
    slave.rows["acl"] = deepcopy(master.rows["acl"])
    return slave


def oned_conf(zone_id: int) -> str:
    """Return the settings of a zone. Zone 0 is the master."""
    return f'FEDERATION = [ MODE = "{"SLAVE" if zone_id else "MASTER"}", ZONE_ID = {zone_id} ]\n'
