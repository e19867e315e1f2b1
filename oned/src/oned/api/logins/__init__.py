"""Determines which user a session belongs to, and slows down password guessing.

A session is the credential string that each call carries: ``user:password``, ``user:token``, or a
*login ticket*, which the web console issues and signs at login. What a user may then do is decided
in ``oned.model.access``.

Start reading at ``authenticator``. ``password_checks`` checks passwords, ``credentials`` tokens,
and ``tickets`` and ``cipher_tokens`` the secrets of the console and of OpenNebula's services.
A secret that could be guessed first waits in ``login_queue``, which counts failures with
``guesses``. ``ldap`` and ``oidc`` are the clients of external identity services.
"""
