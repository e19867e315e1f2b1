"""Installs the provider."""

from lab import apt, openid

apt.provide(["npm", "openssl"])
openid.install()
