"""The operator's connections to the API server are limited, since each takes memory."""

import asyncio

from aiohttp import web
from aiohttp.test_utils import TestServer

from onezone_operator.kube.client import READS_MAX, KubeClient


async def test_reads_take_turns_and_the_lease_does_not_wait_for_them(tmp_path, monkeypatch):
    begun, are_full, may_end = [], asyncio.Event(), asyncio.Event()

    async def answer(request):
        if "leases" not in request.path:
            begun.append(request.path)
            if len(begun) == READS_MAX:
                are_full.set()
            await may_end.wait()
        return web.json_response({"path": request.path})

    application = web.Application()
    application.router.add_get("/{path:.*}", answer)
    async with TestServer(application, host="127.0.0.1") as server:
        kubeconfig = tmp_path / "config"
        kubeconfig.write_text(
            "apiVersion: v1\nkind: Config\ncurrent-context: a\n"
            f"clusters: [{{name: a, cluster: {{server: 'http://127.0.0.1:{server.port}'}}}}]\n"
            "users: [{name: a, user: {token: a}}]\n"
            "contexts: [{name: a, context: {cluster: a, user: a}}]\n"
        )
        default = "kubernetes.aio.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION"
        monkeypatch.setattr(default, str(kubeconfig))
        async with KubeClient(request_seconds=60) as kube:
            reads = asyncio.gather(*(kube.get("Pod", "a", f"pod-{it}") for it in range(50)))
            await are_full.wait()
            assert (await kube.get("Lease", "a", "lease"))["path"].endswith("/leases/lease")
            assert len(begun) == READS_MAX
            may_end.set()
            assert len({each["path"] for each in await reads}) == 50
