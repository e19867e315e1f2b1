"""Facts about a zone's irreplaceable keys and the operator's login. They contain no key."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class LoginFailure:
    """Why the operator has not logged in. Unless ``is_refused``, the leader gave no verdict."""

    cause: str
    is_refused: bool


@dataclass(frozen=True, slots=True)
class ObservedKeys:
    """What is wrong with the keys. The default stands for nothing.

    Attributes:
        login_lacks_one_key: the Secret with oneadmin's login has no copy of ``one_key``.
        one_keys_differ: its copy is not the key that the servers mount.
        restorable: the Secrets that have lost keys of which the operator has a copy.
    """

    login_lacks_one_key: bool = False
    one_keys_differ: bool = False
    lacks_ssh_key: bool = False
    restorable: frozenset[str] = frozenset()
    login_failure: LoginFailure | None = None
