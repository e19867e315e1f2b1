"""A backup waits for the key and the operator's deposit, which reach a pod late."""

from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from oned.storage.sealed import backups
from oned.storage.sealed.keys import RecoveryKey
from onezone_operator.kube.sealing_keys import build_deposit, derive_sealing_key
from tests.oned.processes.machines import Machine

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


def test_the_backup_has_the_deposit_that_arrived_after_the_request(tmp_path):
    machine, key, file = Machine(tmp_path), RecoveryKey.generate(), tmp_path / "zone.bck"
    sealing_key = derive_sealing_key(key.text()).encode()
    delivery = tmp_path / "delivery"
    delivery.mkdir()
    (delivery / "sealing_key").write_bytes(sealing_key)
    (delivery / "new.age").write_bytes(build_deposit({"kubernetes/spec": b"new"}, sealing_key))
    options = ("--server", machine.endpoint, "--require-deposit", "new.age")
    with ThreadPoolExecutor() as pool, machine.serving():
        taking = pool.submit(machine.run, "onedb", "backup", file, *options)
        assert wait([taking], timeout=4).not_done
        delivery.rename(tmp_path / "sealing")
        taking.result()
    assert backups.unseal(file, file, key).files["kubernetes/spec"].content == b"new"
