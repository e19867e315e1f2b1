"""Builds a gateway for 10.0.0.0/24 and fd00:1::/64, as a host gets it."""

GUEST, OTHER = "02:00:0a:00:00:05", "02:00:0a:00:00:06"


def lease(mac=GUEST, *addresses, name="web"):
    return {"mac": mac, "addresses": list(addresses or ["10.0.0.5"]), "name": name}


def gateway(*leases, mtu=1450, **changes):
    inside = {"mac": "02:00:0a:00:00:01", "mtu": mtu, "addresses": ["10.0.0.1/24", "fd00:1::1/64"]}
    return {
        "id": 3,
        "inside": inside,
        "outside": {"addresses": ["192.0.2.7/24", "2001:db8::7/64"]},
        "leases": list(leases),
        "name_servers": ["192.0.2.53"],
        "domain": "",
    } | changes
