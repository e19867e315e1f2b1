"""Runs ``kubectl onezone`` against a modelled cluster."""

import asyncio

import pytest
from click.testing import CliRunner

from onezone_operator.plugin import main as plugin
from onezone_operator.plugin import transfer
from tests.operator.support.kube_server import KubeServer
from tests.operator.support.settling import grown


@pytest.fixture
async def server(tmp_path, unused_tcp_port_factory, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(transfer, "POLL_SECONDS", 0.02)
    server = KubeServer(await grown(3))
    kubeconfig = await server.start(unused_tcp_port_factory(), tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    server.kubeconfig = kubeconfig
    yield server
    await server.stop()


@pytest.fixture
def run(server):
    """Run the command as a user would: in a thread, since it has an event loop of its own."""

    async def invoke(*arguments, kubeconfig=True, **options):
        arguments = [*arguments]
        if kubeconfig:
            arguments += ["--kubeconfig", str(server.kubeconfig)]
        return await asyncio.to_thread(CliRunner().invoke, plugin.main, arguments, **options)

    return invoke
