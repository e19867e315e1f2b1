"""Runs a scenario in a federation, on simulated time."""

import inspect

from msgspec.structs import replace

from oned.api.logins.tickets import Holder
from oned.model.accounts import users
from oned.model.federation import membership
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Change, Statement
from tests.oned.federation.world import Refused, simulated

ALICE = "alice:a-secret"
MARKET = "NAME=shop MARKET_MAD=s3 BUCKET=b REGION=r ACCESS_KEY_ID=id SECRET_ACCESS_KEY=hidden"


def scenario(test):
    """Run a test in a world of its own, which is its first argument."""

    def run(tmp_path, **fixtures):
        simulated(lambda world: test(world, **fixtures), tmp_path)

    world, *others = inspect.signature(test).parameters.values()
    run.__signature__ = inspect.Signature([world.replace(name="tmp_path"), *others])
    return run


def set_level(zone, level):
    zone.fail_over(lambda: zone.database.apply(Change(levels.reached(level))))


def add_user(zone, name):
    return zone("user.allocate", name, "a-secret", "core")


async def works(zone, session):
    """Whether the zone accepts a session."""
    try:
        await zone("system.version", session=session)
    except Refused as refusal:
        if "couldn't be authenticated" not in str(refusal):
            raise
        return False
    return True


async def add_token(zone, text="", egid=-1, session=ALICE):
    """Return the session of a new login token of alice."""
    return f"alice:{await zone('user.login', 'alice', text, -1, egid, session=session)}"


def log_in(zone, session=ALICE):
    """Return the ticket of a login to the console."""
    name, _, secret = session.partition(":")
    user = users.by_name(zone.database, name)
    token = next((it for it in user.tokens if it.token == secret), None)
    return str(zone.services.tickets.issue(Holder(user, token), 3600))


def store_level(zone, level):
    """Rewrite a zone's epoch and member rows as those of a federation of this level."""
    own = membership.read(zone.database)
    row = replace(own, epoch=replace(own.epoch, level=level)).row()
    lower = Statement("UPDATE federation_members SET level = ?", (level,))
    zone.fail_over(lambda: zone.database.apply(Change((*attributes.put(*row), lower))))
