"""Installs the provider."""

from lab import apt, openid

apt.provide(["openssl"])
openid.install()
