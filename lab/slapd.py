"""A private OpenLDAP server, with LDAPS, StartTLS and memberOf."""

import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab.processes import free_ports, wait_until

PROGRAM = shutil.which("slapd") or shutil.which("/usr/sbin/slapd")
BASE = "dc=example"
ADMIN, PASSWORD = f"cn=admin,{BASE}", "directory-secret"

_TLS = "TLSCertificateFile tls.crt\nTLSCertificateKeyFile tls.key\n"
_CONFIG = f"""\
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload memberof
# Like Active Directory, take a DN without a password for an anonymous login.
allow bind_anon_dn
database mdb
dbnosync
directory .
suffix {BASE}
rootdn {ADMIN}
rootpw {PASSWORD}
overlay memberof
"""
_CERTIFY = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=slapd"
    " -addext subjectAltName=IP:{address} -keyout tls.key -out tls.crt"
)


@dataclass(frozen=True)
class Slapd:
    """A running server. Its self-signed certificate is valid for its address only."""

    process: subprocess.Popen[bytes]
    port: int
    tls_port: int
    certificate: Path


@contextmanager
def running(folder: Path, address: str = "127.0.0.1", *, has_tls: bool = True) -> Iterator[Slapd]:
    """Run a server with an empty database in a new folder."""
    folder.mkdir()
    (folder / "slapd.conf").write_text((_TLS if has_tls else "") + _CONFIG)
    subprocess.run(
        _CERTIFY.format(address=address).split(), cwd=folder, check=True, capture_output=True
    )
    port, tls_port = free_ports(2)
    urls = f"ldap://{address}:{port}" + (f" ldaps://{address}:{tls_port}" if has_tls else "")
    command = [PROGRAM or "slapd", "-d", "none", "-f", "slapd.conf", "-h", urls]
    with subprocess.Popen(command, cwd=folder) as process:
        try:
            wait_until(lambda: _listens(address, port), "slapd listens", 20)
            yield Slapd(process, port, tls_port, folder / "tls.crt")
        finally:
            process.kill()


def _listens(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0
