"""Derives the figures and prices of the objects that an earlier release has stored."""

from functools import partial

from oned.model.calls.data_migrations import DataMigration
from oned.model.calls.draft import Draft, derive
from oned.model.pools.objects import PoolObject
from oned.resources.networks.model import Network
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.usage.accounting import holdings, prices
from oned.resources.vms.definition import pricing
from oned.resources.vms.history import spans
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.history.spans import SPANS
from oned.resources.vms.model import Vm

derive(VmTemplate, pricing.PRICED, pricing.prices_of)


def _add_stay(draft: Draft, key: int) -> None:
    """Store the span of the accounting record ``key``."""
    if row := draft.get(LEDGER, key):
        vm = Vm.parse(row.summary) if row.etime else Vm.load(draft.call.reader, row.vm)
        if vm and vm.record:
            draft.put(SPANS, spans.stay(vm, vm.record))


def _add_holding(model: type[PoolObject], draft: Draft, oid: int) -> None:
    """Begin the holding of an object now, and store a network's price."""
    if found := model.load(draft.call.reader, oid):
        holdings.track(draft, found)
        if isinstance(found, Network):
            prices.record_network(draft, found)


def _add_prices(draft: Draft, oid: int) -> None:
    """Store the prices of a VM template, if it has any."""
    found = VmTemplate.load(draft.call.reader, oid)
    if found and (row := pricing.prices_of(draft.call, found)):
        draft.put(pricing.PRICED, row)


STAYS = DataMigration("usage-stays", LEDGER, _add_stay, SPANS.level)
DataMigration("usage-prices", VmTemplate.KIND.rows, _add_prices, SPANS.level)
for _model in holdings.HOLDERS:
    _name = f"usage-{_model.KIND.root.lower()}s"
    DataMigration(_name, _model.KIND.rows, partial(_add_holding, _model), SPANS.level)
