"""Fixtures for single sign-on: a server with a provider, two mapped groups, and carol's browser."""

from dataclasses import replace

import pytest

from oned.config.oidc import OidcSettings
from oned.model.accounts import users
from tests.oned.console import openid
from tests.oned.console.browser import Browser
from tests.oned.console.openid import begin, finish


@pytest.fixture
async def provider():
    provider = openid.Provider()
    await provider.start()
    yield provider
    await provider.stop()


@pytest.fixture
def settings():
    return {}


@pytest.fixture
def config(config, provider, settings, tmp_path):
    (file := tmp_path / "client").write_text(f"{openid.SECRET}\n")
    return replace(config, oidc=OidcSettings(provider.issuer, client_secret_file=file, **settings))


@pytest.fixture
async def carol(admin, one):
    for name in ("dev", "ops"):
        await one("group.update", await one("group.allocate", name), f"OIDC_GROUP={name}", 1)
    return Browser(admin.http, admin.origin.rpartition(":")[2])


@pytest.fixture
def log_in(carol, provider):
    async def run(**claims):
        provider.claims = claims
        return await finish(carol, await begin(carol, provider))

    return run


@pytest.fixture
def user(database):
    return lambda name="carol": users.by_name(database.reader, name)
