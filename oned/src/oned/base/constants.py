"""Numbers and names that are fixed by the protocol, not by configuration."""

CONFIG_PATH = "/etc/one/oned.conf"

RPC_PORT = 2633
"""XML-RPC, OpenNebula's PORT."""

PEER_PORT = 2635
"""Raft between the servers of a zone, mutual TLS (2634 is OpenNebula's gRPC)."""

ADMIN_PORT = 2636
"""/livez, /healthz, /readyz, /leader, /status, /metrics."""

CA_PORT = 2637
"""The CA's port on the server that has its key, for joining and renewing certificates."""

FEDERATION_PORT = 2638
"""Between the leaders of federated zones, mutual TLS."""

FEDERATION_TOKEN_PREFIX = "zone1-"  # noqa: S105
"""Distinguishes a token of ``onezone federation invite`` from a file name."""

WRONG_MASTER_PASSWORD = "oneadmin has another password in the master"  # noqa: S105
"""Part of the error of a refused federation join. It makes the CLI prompt for that password."""

SERVER_NAME = r"[A-Za-z0-9]([A-Za-z0-9._-]{0,126}[A-Za-z0-9])?"
"""The pattern of a server's name, which is also part of its certificate and of file names."""

AUTHORITIES_PATH = "/ca.crt"
"""Where the API's port gives anyone the CAs of its certificate."""

TUNNEL_ERROR_HEADER = "X-One-Error"
"""Why a tunnel is refused, percent-encoded: WebSocket libraries do not show a response's body."""

LEVEL = "ONED_LEVEL"
"""The row of ``system_attributes`` with the zone's level: see ``oned.model.tables.levels``."""

HOLD_SECONDS = 10.0
"""How long a server holds a call while the zone has no leader to answer it."""

FLOOR = 8
"""The zone level that every zone has before it serves. No feature asks for it, or a lower one."""

CREDENTIAL_MIGRATIONS = "credentials-"
"""The prefix of the names of the data migrations that protect stored credentials."""

OPENNEBULA_VERSION = "7.4.0"
"""The version of OpenNebula whose API this implements, as ``one.system.version`` reports it."""

GROUP_CREATES = "VM+IMAGE+TEMPLATE+DOCUMENT+SECGROUP+VROUTER+VMGROUP+BACKUPJOB"
"""The resources that the members of a new group may create. Clients grant this."""

GROUP_VIEWS = (
    'FIREEDGE=[VIEWS="cloud", DEFAULT_VIEW="cloud", GROUP_ADMIN_VIEWS="groupadmin",'
    ' GROUP_ADMIN_DEFAULT_VIEW="groupadmin"]'
)
"""What clients put into a new group's template."""

PROBE_HEADER = "X-One-Probe"
"""With this header, a GET of the API's path asks who leads: see ``oned.server.leader_probe``."""
