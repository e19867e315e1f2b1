"""Verifies OpenID Connect ID tokens, and reads their claims."""

from contextlib import suppress
from typing import Any

from joserfc import jwk, jws, jwt
from joserfc.errors import ClaimError, JoseError

from oned.config.oidc import UNCLEAR_CLAIM, OidcSettings

Claims = dict[str, Any]

ALGORITHMS = (
    *(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)),
    *("EdDSA", "Ed25519"),
)
"""The accepted signature algorithms: only asymmetric ones, so neither ``none`` nor HMAC."""

LEEWAY_SECONDS = 60
KEYS_MAX = 64
SUBJECT_MAX = 255

_MALFORMED = (JoseError, ValueError, TypeError, KeyError, AttributeError, RecursionError)


class Rejected(Exception):
    """The provider's answer is not a valid login. The message quotes no part of the answer."""


def verify(
    token: str, keys: list[Claims], settings: OidcSettings, nonce: str, now: int, *other_times: int
) -> Claims:
    """Validate an ID token's signature, issuer, audience, nonce and expiry; return its claims.

    ``other_times`` are alternatives to ``now`` while the zone's date is uncertain. The token is
    judged by the time that is nearest to its expiry.

    Raises:
        Rejected: the token is invalid or has expired.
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
    """Return the token's claims if one of ``keys`` verifies it, or else raise ``Rejected``.

    The first ``KEYS_MAX`` keys are tried in turn, since a provider need not name its keys, and may
    have some of unsupported types.
    """
    registry = jws.JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
    # The size of the provider's answer is already limited. The library's own limits are too low
    # for a certificate chain in the header, for many groups, and for the largest RSA keys.
    registry.max_header_length = len(token)
    registry.max_payload_length = len(token)
    registry.max_signature_length = len(token)
    for key in keys[:KEYS_MAX]:
        with suppress(*_MALFORMED):
            return jwt.decode(token, jwk.import_key(key), registry=registry).claims
    raise Rejected("the ID token is not signed with a key of the provider")


def value_of(claims: Claims, name: str) -> Any:
    """Return a claim, or None. A dotted name is a path, unless a claim has exactly that name."""
    if name in claims:
        return claims[name]
    value: Any = claims
    for step in name.split("."):
        value = value.get(step) if isinstance(value, dict) else None
    return value


def is_complete(claims: Claims, settings: OidcSettings) -> bool:
    """Return True if the configured claims are present: name, groups and the required one."""
    wanted = filter(None, (settings.user_claim, settings.groups_claim, settings.requirement[0]))
    return all(value_of(claims, name) is not None for name in wanted)


def user_name(claims: Claims, settings: OidcSettings) -> str:
    """Return the name for a new account; "" if it is missing or an email marked as unverified."""
    name = value_of(claims, settings.user_claim)
    if not isinstance(name, str) or _is_unverified(claims, settings.user_claim):
        return ""
    return name.encode(errors="replace").decode()  # JSON allows lone surrogates; UTF-8 does not.


def groups(claims: Claims, settings: OidcSettings) -> frozenset[str]:
    """Return the group names in the configured claim, or an empty set if there are none.

    Raises:
        Rejected: the groups are unknown. The provider says that it omitted them, or the claim has
            values but no name and there is no default group.
    """
    if not settings.groups_claim:
        return frozenset()
    values = _values(claims, settings.groups_claim)
    names = frozenset(value for value in values if isinstance(value, str))
    if any(values) and not (names or settings.default_group):
        raise Rejected("the claim that OIDC/GROUPS_CLAIM names is not a list of names")
    return names


def has_required(claims: Claims, settings: OidcSettings) -> bool:
    """Return True if no claim is required, or the required one has an accepted value.

    Raises ``Rejected`` if the provider says that it omitted the claim, or the setting is unclear.
    """
    if settings.required_claim == UNCLEAR_CLAIM:
        raise Rejected("OIDC/REQUIRED_CLAIM has a mistake, which 'oned check' names")
    name, accepted = settings.requirement
    return not settings.required_claim or not accepted.isdisjoint(texts_of(claims, name))


def texts_of(claims: Claims, name: str) -> list[str]:
    """Return a claim's strings, integers and booleans as text; [] for an unverified email.

    Raises ``Rejected`` if the provider says that it omitted the claim.
    """
    return [
        value if isinstance(value, str) else str(value).lower()
        for value in _values(claims, name)
        if isinstance(value, str | int) and not _is_unverified(claims, name)
    ]


def _values(claims: Claims, name: str) -> list[Any]:
    """Return the items of a claim, its single value in a list, or [] if it is absent.

    Raises:
        Rejected: the provider says that it omitted the claim, as Entra ID does with many groups.
    """
    value = value_of(claims, name)
    if value is not None:
        return value if isinstance(value, list) else [value]
    elsewhere = claims.get("_claim_names")
    has_groups = name == "groups" and claims.get("hasgroups") in (True, "true")
    if has_groups or (isinstance(elsewhere, dict) and name in elsewhere):
        raise Rejected("the user has more groups than the provider puts into a token")
    return []


def _is_unverified(claims: Claims, name: str) -> bool:
    """Return True if ``name`` is the email claim, and the provider marks it as unverified."""
    return name == "email" and claims.get("email_verified") in (False, "false")
