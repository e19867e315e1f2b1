"""A provider on loopback that signs whatever a test wants, and redeems a code again and again."""

import asyncio
import base64
import hashlib
import json
import time

from aiohttp import web
from joserfc import jws
from joserfc.jwk import ECKey
from yarl import URL

SECRET = "secret-of-the-client"
ACCESS_TOKEN = "secret-access-token"


def encoded(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).decode().rstrip("=")


def unsigned(claims: dict) -> str:
    return ".".join([*(encoded(json.dumps(it).encode()) for it in ({"alg": "none"}, claims)), ""])


class Provider:
    """``claims`` change the next tokens, where None removes one. ``answers`` replace a path's."""

    def __init__(self):
        self.key, self.codes, self.asked = ECKey.generate_key("P-256"), {}, []
        self.claims, self.described, self.userinfo, self.answers = {}, {}, {}, {}
        self.sign = lambda claims: jws.serialize_compact(
            {"alg": "ES256"}, json.dumps(claims), self.key
        )
        self.is_awake = asyncio.Event()
        self.is_awake.set()

    async def start(self):
        self._runner = web.ServerRunner(web.Server(self._answer, access_log=None))
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        self.issuer = f"http://127.0.0.1:{self._runner.addresses[0][1]}"

    async def stop(self):
        self.is_awake.set()
        await self._runner.cleanup()

    def authorize(self, url: str) -> dict[str, str]:
        """Return what a user brings back from the login page."""
        query, code = URL(url).query, f"secret-code-{len(self.codes)}"
        assert (query["response_type"], query["code_challenge_method"]) == ("code", "S256")
        now = int(time.time())
        claims = {"iss": self.issuer, "aud": "onezone", "sub": "7", "nonce": query["nonce"]}
        claims |= {"iat": now, "exp": now + 300, "preferred_username": "carol", "groups": ["dev"]}
        given = {name: it for name, it in (claims | self.claims).items() if it is not None}
        self.codes[code] = (query, given)
        return {"code": code, "state": query["state"]}

    async def _answer(self, request):
        name, form = request.path.rpartition("/")[2], await request.post()
        self.asked.append(name)
        await self.is_awake.wait()
        if name in self.answers:
            return self.answers[name]()
        if name == "token":
            return self._redeem(request, form)
        if name == "userinfo":
            assert request.headers["Authorization"] == f"Bearer {ACCESS_TOKEN}"
            return web.json_response({"sub": self.claims.get("sub", "7")} | self.userinfo)
        if name == "keys":
            return web.json_response({"keys": [{"kty": "new"}, self.key.as_dict(private=False)]})
        found = {
            f"{it}_endpoint": f"{self.issuer}/{it}" for it in ("authorization", "token", "userinfo")
        }
        found |= {"issuer": self.issuer, "jwks_uri": f"{self.issuer}/keys"}
        return web.json_response(found | self.described)

    def _redeem(self, request, form):
        basic = f"Basic {base64.b64encode(f'onezone:{SECRET}'.encode()).decode()}"
        if "token_endpoint_auth_methods_supported" in self.described:
            is_client = form.get("client_secret") == SECRET
        else:
            is_client = request.headers.get("Authorization") == basic
        if not is_client:
            return web.json_response({"error": "invalid_client"}, status=401)
        query, claims = self.codes.get(form["code"], ({}, {}))
        shown = (
            encoded(hashlib.sha256(form["code_verifier"].encode()).digest()),
            form["redirect_uri"],
        )
        if shown != (query.get("code_challenge"), query.get("redirect_uri")):
            return web.json_response({"error": "invalid_grant"}, status=400)
        return web.json_response({"id_token": self.sign(claims), "access_token": ACCESS_TOKEN})


async def begin(browser, provider) -> dict[str, str]:
    """Go to the provider and back. The answer includes the browser's cookie."""
    response = await browser.send("POST", "sign-on/begin", {})
    assert response.ok, await response.text()
    cookie = f"onezone_sign_on={response.cookies['onezone_sign_on'].value}"
    return provider.authorize((await response.json())["url"]) | {"cookie": cookie}


async def finish(browser, answer) -> str:
    """Return the user's name, or the status and the error."""
    body = {name: value for name, value in answer.items() if name != "cookie"}
    response = await browser.send("POST", "sign-on/finish", body, Cookie=answer["cookie"])
    cookie, content = response.cookies.get("onezone_session"), await response.json()
    assert bool(cookie) == response.ok
    browser.ticket = cookie.value if cookie else ""
    return content["user"] if response.ok else f"{response.status} {content['error']}"
