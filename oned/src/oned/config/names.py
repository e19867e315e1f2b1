"""Distinguishes misspelt attribute names from those that this server merely does not use."""

from collections.abc import Collection
lazy import difflib

from oned.template.schema import near_miss

_OF_OPENNEBULA = """
    ACTION_TIMEOUT AUTH_MAD AUTH_MAD_CONF
    CONTEXT_RESTRICTED_DIRS CONTEXT_SAFE_DIRS DATASTORE_MAD DEFAULT_CDROM_DEVICE_PREFIX
    DS_MAD_CONF
    DS_MONITOR_VM_DISK GRPC_LISTEN_ADDRESS GRPC_PORT HOSTNAME HOST_HOOK
    HOST_PER_INTERVAL IM_MAD INHERIT_DATASTORE_ATTR
    INHERIT_IMAGE_ATTR INHERIT_VNET_ATTR IPAM_MAD MAC_GLOBAL_SPACE MANAGER_TIMER
    MARKET_MAD MARKET_MAD_CONF
    MONITORING_INTERVAL MONITORING_INTERVAL_DB_UPDATE
    MONITORING_INTERVAL_VM MONITORING_THREADS NETWORK_SIZE PCI_PASSTHROUGH_BUS
    QUOTA_VM_ATTRIBUTE SCHED_MAD SCHED_RETRY_TIME
    SCRIPTS_REMOTE_DIR TM_MAD TM_MAD_CONF VM_HOOK
    VM_INDIVIDUAL_MONITORING VM_MAD VM_PER_INTERVAL
    VNET_HOOK VN_MAD_CONF
    DB/ENCODING DB/ERRORS_LIMIT FEDERATION/MASTER_ONED_GRPC LOG/USE_VMS_LOCATION
"""
UNUSED = frozenset(_OF_OPENNEBULA.split())
"""Attributes of OpenNebula 5 to 7. A file that has them passes ``oned check``, with warnings."""

WITHOUT_EFFECT = frozenset(
    {
        *("KEEPALIVE_MAX_CONN", "HM_MAD/EXECUTABLE", "LOG_CALL_FORMAT", "RPC_LOG"),
        *("DB/COMPARE_BINARY", "DB/CONNECTIONS", "DB/TIMEOUT", "RAFT/XMLRPC_TIMEOUT_MS"),
    }
)
"""Settings that are validated and reported by ``one.system.config``, but change nothing."""


def closest(name: str, known: Collection[str]) -> str | None:
    """Return the known name that ``name`` probably misspells or extends, or None.

    For example, MAX_CONNECTIONS extends MAX_CONN.
    """
    ordered = sorted(known)
    similar = difflib.get_close_matches(name, ordered, n=1, cutoff=0.8)
    extended = [
        candidate for candidate in ordered if "_" in candidate and name.startswith(candidate)
    ]
    return near_miss(name, ordered) or next(iter(similar + extended), None)
