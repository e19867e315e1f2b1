"""Reads the token with which a zone joins its federation."""

from onezone_operator import naming
from onezone_operator.kube.apply import read_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import digest


async def read_token(kube: KubeApi, zone: OneZone, secret: str) -> str:
    """The token in a Secret; empty if there is none."""
    data = secret_data(await read_secret(kube, zone, secret))
    return data.get(naming.TOKEN_KEY, b"").decode(errors="replace").strip()


async def observe_token(kube: KubeApi, zone: OneZone) -> str:
    """A hash of the zone's token; empty if its spec names none."""
    wanted = zone.spec.federation
    if wanted is None or wanted.token_secret_ref is None:
        return ""
    return digest(await read_token(kube, zone, wanted.token_secret_ref.name))
