"""The OpenID Connect client, which ``oned.console.sign_on`` uses for single sign-on.

Start reading at ``provider``, which sends the requests to the identity provider. ``claims``
verifies the ID token, and reads its *token claims*: the provider's statements about the user, such
as name and groups. ``refusals`` describes a refused sign-on for the administrator.
"""
