"""Gives a server's database the key with which it encrypts and decrypts credentials."""

from collections.abc import Callable

from oned.model.pools.encryption import AttributeCipher
from oned.storage.store import Store
from oned.transactions.services import TransactionServices


def connect(store: Store, services: TransactionServices, recovered: Callable[[], None]) -> None:
    """Make ``store`` use the server's ``one_key``, now and whenever the server reloads it.

    ``recovered`` is called when a reloaded key makes the stored credentials readable again.
    """

    def reloaded(key: AttributeCipher) -> None:
        if store.offer_key(key):
            recovered()

    store.credentials.key_file = services.vault.read
    store.offer_key(services.vault.read())
    services.vault.reloaded = reloaded
    services.observed.lacks_key = store.credentials.lacks_key
    services.observed.has_marker = store.credentials.has_marker
