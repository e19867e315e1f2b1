"""Checks ID tokens, and reads their claims."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from joserfc import jwk, jws, jwt
from joserfc.errors import ClaimError, JoseError

from oned.config.oidc import OidcSettings

Claims = dict[str, Any]

ALGORITHMS = (
    *(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)),
    *("EdDSA", "Ed25519"),
)
"""Only those with public keys: neither ``none``, nor one whose key a client knows."""

LEEWAY_SECONDS = 60
KEYS_MAX = 64
SUBJECT_MAX = 255

_MALFORMED = (JoseError, ValueError, TypeError, KeyError, AttributeError, RecursionError)


class Rejected(Exception):
    """The provider's answer proves nothing. The message quotes no part of it."""


def verify(
    token: str, keys: list[Claims], settings: OidcSettings, nonce: str, now: int, *other_times: int
) -> Claims:
    """Return the claims of an ID token that was made for this client and this attempt.

    While the date is in doubt, the token is judged by the given time that is nearest to its expiry.

    Raises:
        Rejected: it was not, or has expired.
    """
    claims = _signed_claims(token, keys)
    client = settings.client_id
    if isinstance(expires := claims.get("exp"), int | float):
        now = min((now, *other_times), key=lambda time: abs(expires - time))
    rules = jwt.JWTClaimsRegistry(
        now=now,
        leeway=LEEWAY_SECONDS,
        sub={"essential": True},
        exp={"essential": True},
        iat={"essential": True},
    )
    try:
        rules.validate(claims)
    except ClaimError as error:
        raise Rejected(f"the ID token's {error.claim} is not valid ({error.error})") from None
    except _MALFORMED:
        raise Rejected("the ID token has malformed claims") from None
    audience = claims.get("aud")
    subject = claims["sub"]
    is_shared = isinstance(audience, list) and client in audience and "azp" in claims
    for name, is_right in {
        "iss": claims.get("iss") == settings.issuer,
        "aud": audience in (client, [client]) or is_shared,
        "azp": claims.get("azp", client) == client,
        "nonce": claims.get("nonce") == nonce,
        "sub": isinstance(subject, str) and len(subject) <= SUBJECT_MAX and subject.isprintable(),
        "exp": claims["exp"] > now - LEEWAY_SECONDS,  # NaN passes the library's check.
    }.items():
        if not is_right:
            raise Rejected(f"the ID token's {name} is not valid")
    return claims


def _signed_claims(token: str, keys: list[Claims]) -> Claims:
    """Try each key, since a provider need not name its keys, and may have some that we lack."""
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    for key in keys[:KEYS_MAX]:
        with suppress(*_MALFORMED):
            return jwt.decode(token, jwk.import_key(key), registry=registry).claims
    raise Rejected("the ID token is not signed with a key of the provider")


def value_of(claims: Claims, name: str) -> Any:
    """Return a claim, or None. Dots lead into objects, unless a claim has that very name."""
    if name in claims:
        return claims[name]
    found: Any = claims
    for step in name.split("."):
        found = found.get(step) if isinstance(found, dict) else None
    return found


def is_complete(claims: Claims, settings: OidcSettings) -> bool:
    wanted = filter(None, (settings.user_claim, settings.groups_claim))
    return all(value_of(claims, name) is not None for name in wanted)


def user_name(claims: Claims, settings: OidcSettings) -> str:
    """Return the name for a new account, or "" if the provider vouches for none."""
    name = value_of(claims, settings.user_claim)
    is_unverified = settings.user_claim == "email" and claims.get("email_verified") in (
        False,
        "false",
    )
    return name if isinstance(name, str) and not is_unverified else ""


def groups(claims: Claims, settings: OidcSettings) -> frozenset[str]:
    """Return the claimed groups. Raises ``Rejected`` if the provider has left them out."""
    found = value_of(claims, settings.groups_claim)
    elsewhere = claims.get("_claim_names")
    if found is None and isinstance(elsewhere, dict) and settings.groups_claim in elsewhere:
        raise Rejected("the user has more groups than the provider puts into a token")
    listed = found if isinstance(found, list) else [found]
    return frozenset(it for it in listed if isinstance(it, str))
