"""OpenNebula's tables, and its way of writing XML."""

from collections.abc import Mapping
from typing import Any
from xml.sax.saxutils import escape

POOLS = {
    "BACKUPJOB": "backupjob_pool",
    "CLUSTER": "cluster_pool",
    "DATASTORE": "datastore_pool",
    "DOCUMENT": "document_pool",
    "GROUP": "group_pool",
    "HOOK": "hook_pool",
    "HOST": "host_pool",
    "IMAGE": "image_pool",
    "MARKETPLACE": "marketplace_pool",
    "MARKETPLACEAPP": "marketplaceapp_pool",
    "SCHED_ACTION": "schedaction_pool",
    "SECURITY_GROUP": "secgroup_pool",
    "USER": "user_pool",
    "VDC": "vdc_pool",
    "VM": "vm_pool",
    "VM_GROUP": "vmgroup_pool",
    "VMTEMPLATE": "template_pool",
    "VNET": "network_pool",
    "VNTEMPLATE": "vn_template_pool",
    "VROUTER": "vrouter_pool",
    "ZONE": "zone_pool",
}
"""By the root element of their bodies."""

_STANDARD = "oid name body uid gid owner_u group_u other_u"
_COLUMNS = {
    **dict.fromkeys(POOLS.values(), _STANDARD),
    "backupjob_pool": f"{_STANDARD} priority outdated_vms",
    "document_pool": "oid name body type uid gid owner_u group_u other_u",
    "hook_pool": f"{_STANDARD} type",
    "host_pool": "oid name body state uid gid owner_u group_u other_u cid",
    "network_pool": f"{_STANDARD} pid",
    "schedaction_pool": "oid parent_id type body time done",
    "vm_pool": "oid name body uid gid state lcm_state resched owner_u group_u other_u short_body"
    " body_json",
    "acl": "oid userset resource rights zone",
    "cluster_datastore_relation": "cid oid",
    "cluster_network_relation": "cid oid",
    "cluster_vnc_bitmap": "id map",
    "db_versioning": "oid version timestamp comment",
    "group_quotas": "group_oid body",
    "group_vlans": "group_oid body",
    "history": "vid seq body stime etime",
    "hook_log": "hkid exeid timestamp rc body",
    "host_monitoring": "hid last_mon_time body",
    "local_db_versioning": "oid version timestamp comment is_slave",
    "logdb": "log_index term sqlcmd timestamp fed_index applied",
    "network_vlan_bitmap": "id map",
    "plan_pool": "cid state body",
    "pool_control": "tablename last_oid",
    "system_attributes": "name body",
    "user_quotas": "user_oid body",
    "vm_import": "deploy_id vmid",
    "vm_monitoring": "vmid last_poll body",
    "vm_showback": "vmid year month body",
}
_TYPES = {
    **dict.fromkeys(("body", "short_body", "body_json", "sqlcmd", "map"), "MEDIUMTEXT"),
    **dict.fromkeys(("name", "tablename", "version", "comment", "deploy_id"), "VARCHAR(128)"),
    "type": "VARCHAR(128)",
}
_IN_CDATA = ("TEMPLATE", "USER_TEMPLATE", "AR", "ROLE", "SERVER", "BACKUP_CONFIG", "SNAPSHOTS")


def columns(version: tuple[int, int]) -> dict[str, list[str]]:
    """Return the tables of a version, in alphabetical order."""
    tables = {name: _COLUMNS[name].split() for name in sorted(_COLUMNS)}
    if version < (7, 4):
        del tables["group_vlans"]
    del tables["plan_pool" if version < (7, 0) else "vm_import"]
    if version < (7, 0):
        tables["vm_pool"].remove("resched")
    return tables


def create(table: str, names: list[str]) -> str:
    """Render a CREATE TABLE that SQLite and MySQL both accept."""
    declared = ", ".join(f"{name} {_TYPES.get(name, 'BIGINT')}" for name in names)
    return f"CREATE TABLE {table} ({declared})"


def to_xml(tag: str, value: Any, *, in_cdata: bool = False) -> str:
    """Render a dict as children, a list as repeated elements, and a set as IDs."""
    if isinstance(value, list):
        return "".join([to_xml(tag, each, in_cdata=in_cdata) for each in value])
    if isinstance(value, set):
        inner = to_xml("ID", sorted(value))
    elif isinstance(value, Mapping):
        in_cdata = in_cdata or tag in _IN_CDATA
        items = sorted(value.items()) if in_cdata else value.items()
        inner = "".join([to_xml(key, it, in_cdata=in_cdata) for key, it in items])
    else:
        inner = f"<![CDATA[{value}]]>" if in_cdata else escape(str(value))
    return f"<{tag}>{inner}</{tag}>"
