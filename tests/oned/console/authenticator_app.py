"""An authenticator app, written from RFC 6238 without the server's library."""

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
