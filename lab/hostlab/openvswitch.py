"""Open vSwitch on a host of the lab. Its userspace datapath needs no kernel module."""

from lab.hostlab.lab import Host

PACKAGES = ("openvswitch-switch",)
ATTRIBUTES = 'OVS_BRIDGE_CONF = "datapath_type=netdev"\n'
"""Attributes for the template of a network."""

_START = """
[ ! -e /run/openvswitch/ovs-vswitchd.pid ] || exit 0
mkdir -p /run/openvswitch /var/lib/openvswitch /var/log/openvswitch
database=/var/lib/openvswitch/conf.db
[ -e $database ] || ovsdb-tool create $database
ovsdb-server $database --remote=punix:/run/openvswitch/db.sock --pidfile --detach --log-file
ovs-vsctl --no-wait init
"""
_SWITCH = "ovs-vswitchd --disable-system --pidfile --detach --log-file"


def start(host: Host) -> None:
    """Start the daemons unless they run. They end with the host."""
    host.run("sh", "-ec", _START + _SWITCH, user="root")


def restart(host: Host) -> None:
    """Stop and start ovs-vswitchd, which forgets all flows."""
    stop = "ovs-appctl exit; while [ -e /run/openvswitch/ovs-vswitchd.pid ]; do sleep 0.1; done"
    host.run("sh", "-ec", f"{stop}; {_SWITCH}", user="root")
