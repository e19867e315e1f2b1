"""Every client of the API server accepts the certificates that kubectl accepts, and no others."""

import json
import ssl
from datetime import UTC, datetime, timedelta

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from onezone_operator.config import Settings
from onezone_operator.errors import Unavailable
from onezone_operator.handlers import startup
from onezone_operator.kube import KubeClient, KubeReader

PEM = serialization.Encoding.PEM
KEYS = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("root", "ca", "api", "other")}


def issue(name: str, issuer: str, *, days: int = 1) -> bytes:
    """Return a certificate without key usage or key identifiers."""
    now, named = datetime.now(UTC), x509.Name.from_rfc4514_string
    builder = x509.CertificateBuilder(
        named(f"CN={issuer}"),
        named(f"CN={name}"),
        KEYS[name].public_key(),
        x509.random_serial_number(),
        now - timedelta(days=2),
        now + timedelta(days=days),
    )
    names = x509.SubjectAlternativeName([x509.DNSName("kubernetes")])
    extension = names if name == "api" else x509.BasicConstraints(ca=True, path_length=None)
    builder = builder.add_extension(extension, critical=False)
    return builder.sign(KEYS[issuer], hashes.SHA256()).public_bytes(PEM)


async def by_operator():
    async with KubeClient(request_seconds=30) as kube:
        return await kube.get("Pod", "a", "b")


async def by_plugin():
    async with KubeReader(request_seconds=30) as kube:
        return await kube.get("Pod", "a", "b")


async def by_kopf():
    login = await startup.log_in(memo=startup.Runtime(Settings()))
    async with login.aiohttp_session as session, session.get(login.server) as response:
        return await response.json()


@pytest.fixture(params=[by_operator, by_plugin, by_kopf])
def call(request, tmp_path, monkeypatch):
    async def echo(call):
        return web.json_response({"login": call.headers["Authorization"]})

    async def call_server(anchor=("root", "root"), name="kubernetes", days=1):
        key = KEYS["api"].private_bytes(
            PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        (tmp_path / "api").write_bytes(issue("api", "ca", days=days) + issue("ca", "root") + key)
        (tmp_path / "ca").write_bytes(issue(*anchor))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tmp_path / "api")
        application = web.Application()
        application.router.add_get("/{path:.*}", echo)
        server = TestServer(application, host="127.0.0.1")
        await server.start_server(ssl=context)
        cluster = {
            "server": f"https://127.0.0.1:{server.port}",
            "certificate-authority": "ca",
            "tls-server-name": name,
        }
        kubeconfig = {
            "current-context": "a",
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": {"token": "secret"}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        }
        (tmp_path / "config").write_text(json.dumps(kubeconfig))
        default = "kubernetes.aio.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION"
        monkeypatch.setattr(default, str(tmp_path / "config"))
        monkeypatch.setattr("onezone_operator.kube.client._SERVICE_ACCOUNT", tmp_path / "none")
        monkeypatch.setenv("no_proxy", "*")
        try:
            return await request.param()
        finally:
            await server.close()

    return call_server


@pytest.mark.parametrize("anchor", ["root", "ca"])
async def test_a_plain_root_or_intermediate_is_trusted(call, anchor):
    assert await call(anchor=(anchor, "root")) == {"login": "Bearer secret"}


@pytest.mark.parametrize(
    "fault", [{"anchor": ("other", "root")}, {"name": "elsewhere"}, {"days": -1}], ids=str
)
async def test_the_server_is_still_verified(call, fault):
    with pytest.raises((Unavailable, aiohttp.ClientError), match="certificate verify failed"):
        await call(**fault)
