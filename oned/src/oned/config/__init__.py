"""Reads oned.conf and the environment into frozen settings. It opens no database or socket.

Begin with ``settings``, which declares the attributes, and ``reader``, which parses the file. A
*setting kind* is the type of a value, and a *setting section* a vector attribute such as
``RAFT = [ ... ]``. A *slip* is a mistake that only causes a warning. A *guard setting* protects
something, and a *hazard* is a slip that disables a guard, truncates a value or could delete data.

declarations  ties dataclass fields to attributes; ``kinds`` parses their values
findings      collects the warnings; ``names`` recognizes misspelt attributes
guards        reads the lists of protected attributes and operations; see also ``restricted``
login_guards  fails closed if a setting that protects logins has a mistake
retention     keeps the most data if a setting that decides what is kept has a mistake
environment   reads the process's variables; ``environment_file`` reads oned.env
installation  tells a pod, a package and a local zone apart
ldap          reads ldap_auth.conf
comparison    computes digests, by which servers compare their settings
published     adapts the settings for ``one.system.config``

The other modules declare the settings of one area each.
"""

from oned.config.environment import Environment, load_environment
from oned.config.kinds import AUTO, SOLO
from oned.config.reader import (
    DEFAULT_PATH,
    default_text,
    driver_defaults,
    for_member,
    load_config,
    parse_config,
)
from oned.config.settings import (
    AdminSettings,
    ApiTlsSettings,
    Config,
    DatabaseSettings,
    FederationSettings,
    HookSettings,
    LogSettings,
    PeerSettings,
    RaftSettings,
    XmlRpcSettings,
)

__all__ = [
    "AUTO",
    "DEFAULT_PATH",
    "SOLO",
    "AdminSettings",
    "ApiTlsSettings",
    "Config",
    "DatabaseSettings",
    "Environment",
    "FederationSettings",
    "HookSettings",
    "LogSettings",
    "PeerSettings",
    "RaftSettings",
    "XmlRpcSettings",
    "default_text",
    "driver_defaults",
    "for_member",
    "load_config",
    "load_environment",
    "parse_config",
]
