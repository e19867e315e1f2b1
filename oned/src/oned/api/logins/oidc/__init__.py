"""The client of an OpenID Connect provider. ``oned.console.sign_on`` uses it."""
