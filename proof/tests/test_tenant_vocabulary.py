"""The random users can call every registered method."""

import random

from proof.tenants.census import METHODS
from proof.tenants.users import User


def test_every_method_has_arguments() -> None:
    """Add a new method's parameters and templates to ``proof.tenants.vocabulary``."""
    user, missing = User("", 100, {}, random.Random(0)), []
    for method in METHODS:
        try:
            user.arguments(method)
        except KeyError as error:
            missing.append(f"{method}: {error}")
    assert not missing
