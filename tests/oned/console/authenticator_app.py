"""An authenticator app, written from RFC 6238 without the server's library, and its use."""

import base64
import hmac
import time

SECRET = "MFRGGZDFMZTWQ2LK"
IN_SUNSTONE = f"FIREEDGE=[TWO_FACTOR_AUTH_SECRET={SECRET}, LANG=en]"


def code(secret=SECRET, ahead=0):
    """Return the code that the app shows so many seconds from now."""
    key = base64.b32decode(secret + "=" * (-len(secret) % 8), casefold=True)
    digest = hmac.digest(key, (int(time.time() + ahead) // 30).to_bytes(8), "sha1")
    at = digest[-1] & 15
    return f"{(int.from_bytes(digest[at : at + 4]) & 0x7FFFFFFF) % 10**6:06}"


async def challenge(browser, user="alice", password="a-secret"):
    response = await browser.log_in(user, password)
    assert (response.status, browser.ticket) == (401, "")
    return await response.json()


async def answer(browser, asked, typed):
    """Send a code, and return the error."""
    body = {"challenge": asked["challenge"], "code": typed}
    response = await browser.send("POST", "session/code", body)
    browser.ticket = response.cookies["onezone_session"].value if response.ok else ""
    assert await browser.is_in() == response.ok
    return (await response.json()).get("error", "")


async def enroll(browser):
    asked = await (await browser.send("POST", "session/enroll", {})).json()
    assert await answer(browser, asked, code(asked["secret"])) == ""
    return asked
