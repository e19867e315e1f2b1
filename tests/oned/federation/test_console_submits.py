"""A slave's console repeats a submit that runs in the master, which has its receipt."""

from oned.api.logins.tickets import Holder
from oned.api.server import Internals
from oned.console import submits
from oned.console.viewer import Viewer
from oned.model.accounts.users import User
from oned.resources.accounts import receipts
from oned.resources.catalogue import all_methods
from tests.oned.federation.scenarios import scenario


@scenario
async def test_a_repeated_submit_gets_the_masters_first_answer(world):
    master, slave = await world.federate(2)
    await world.settle()
    services = slave.services
    ticket = services.tickets.issue(Holder(User.load(slave.database, 0), None), 600)
    api = Internals(services, all_methods(), slave.dispatcher, None, None, None)
    key = receipts.dated(services.now(), "0" * 16)

    async def submit(attempt):
        sent = submits.Submit("group-create", values={"NAME": "web"}, key=key, attempt=attempt)
        return await submits.carry_out(Viewer(api, str(ticket), ""), sent)

    first = await submit("first")
    assert first == await submit("repeat") == {"id": 100, "notes": []}
    assert list(master.names("group_pool")).count("web") == 1
    asked = await submit("inquiry")
    assert (asked["is_unknown"], asked["can_retry"]) == (True, False)
