"""Runs a scenario in a federation, on simulated time."""

import inspect

from tests.oned.federation.world import simulated

ALICE = "alice:secret"
MARKET = "NAME=shop MARKET_MAD=s3 BUCKET=b REGION=r ACCESS_KEY_ID=id SECRET_ACCESS_KEY=hidden"


def scenario(test):
    """Run a test in a world of its own, which is its first argument."""

    def run(tmp_path, **fixtures):
        simulated(lambda world: test(world, **fixtures), tmp_path)

    world, *others = inspect.signature(test).parameters.values()
    run.__signature__ = inspect.Signature([world.replace(name="tmp_path"), *others])
    return run


def add_user(zone, name):
    return zone("user.allocate", name, "secret", "core")
