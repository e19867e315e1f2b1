"""Each cause of the impairment ``database`` has its own remedy."""

import pytest

from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    DatabaseFull,
    ForeignDatabase,
    Superseded,
)
from oned.node.server_status import ServerStatus

ADVICE = {
    DatabaseFull: "Free space",
    DatabaseFailed: "Repair",
    Superseded: "server-add",
    ForeignDatabase: "gets a copy",
    DatabaseDamaged: "gets a copy",
}


@pytest.mark.parametrize("error", ADVICE)
async def test_the_remedy_fits_only_the_cause(error):
    status = ServerStatus(lambda: 0.0)
    status.database_failed(error("it is so"))
    assert {words for words in ADVICE.values() if words in status.remedy} == {ADVICE[error]}
