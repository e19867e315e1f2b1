"""The settings of single sign-on."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from oned.base.addresses import is_loopback
from oned.config import kinds
from oned.config.declarations import lenient, per_server

UNCLEAR_CLAIM = "?"
"""Replaces a REQUIRED_CLAIM that oned.conf gets wrong. Every sign-on is then refused."""


def is_protected(url: str) -> bool:
    """Return True if a URL uses HTTPS or a loopback host, and has no credentials or fragment."""
    with suppress(ValueError):
        parts = urlsplit(kinds.Endpoint().parse(url))
        if "@" not in parts.netloc and "#" not in url:
            return parts.scheme == "https" or is_loopback(parts.hostname or "")
    return False


class _Issuer(kinds.Text):
    def parse(self, text: str) -> str:
        """Validate and return the URL of an OIDC issuer, which may be empty.

        Raise ValueError if it has a query, a fragment or credentials, or uses neither HTTPS nor a
        loopback host.
        """
        if text and ("?" in text or not is_protected(text)):
            raise ValueError("an https:// URL without a query; http:// only for loopback")
        return text


class _Requirement(kinds.Text):
    def parse(self, text: str) -> str:
        """Validate and return a required claim, which may be empty."""
        if text and not all(OidcSettings(required_claim=text).requirement):
            raise ValueError("NAME=VALUE, such as hd=example.org")
        return text


@dataclass(frozen=True, slots=True)
class OidcSettings:
    """OIDC: the OpenID Connect provider of the console's users.

    Attributes:
        issuer: the provider's URL, exactly as in its tokens. If empty, single sign-on is off.
        client_secret_file: None for a public client. The secret itself is no setting, so that it
            cannot be shown with them.
        ca_file: replaces the system's CAs.
        default_group: the name of the group of users without a mapped one, who are else refused.
        label: names the provider on the login page.
        required_claim: ``NAME=VALUE``, with ``|`` between alternative values; or empty.
    """

    issuer: str = lenient("ISSUER", _Issuer(), "")
    client_id: str = lenient("CLIENT_ID", kinds.Text(required=True), "onezone")
    client_secret_file: Path | None = per_server(
        lenient("CLIENT_SECRET_FILE", kinds.OptionalPath(), None)
    )
    ca_file: Path | None = per_server(lenient("CA_FILE", kinds.OptionalPath(), None))
    scopes: str = lenient("SCOPES", kinds.Text(), "profile email")
    user_claim: str = lenient("USER_CLAIM", kinds.Text(required=True), "preferred_username")
    groups_claim: str = lenient("GROUPS_CLAIM", kinds.Text(), "groups")
    default_group: str = lenient("DEFAULT_GROUP", kinds.Text(), "")
    label: str = lenient("LABEL", kinds.Text(required=True), "single sign-on")
    required_claim: str = lenient("REQUIRED_CLAIM", _Requirement(), "")

    @property
    def requirement(self) -> tuple[str, frozenset[str]]:
        """The name of the required claim and its accepted values. Missing parts are empty."""
        name, _, values = self.required_claim.partition("=")
        return name.strip(), frozenset(map(str.strip, values.split("|"))) - {""}
