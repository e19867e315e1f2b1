"""The best CPU model of several hosts, and the instruction sets of models."""

import pytest

from oned.template import cpu_models


@pytest.mark.parametrize(
    ("offers", "best"),
    [
        (["qemu64 Westmere Nehalem Opteron_G2", "Opteron_G2 Nehalem qemu64"], "Nehalem"),
        (["Nehalem Haswell-noTSX-IBRS Haswell-noTSX IvyBridge-v2"], "Haswell-noTSX-IBRS"),
        (["Haswell-v4 Haswell-noTSX-IBRS Haswell-v10"], "Haswell-v10"),
        (["Nehalem-v1 Nehalem"], "Nehalem"),
        (["Nehalem Nehalem-v2", "Nehalem"], "Nehalem"),
        (["EPYC-Rome EPYC-IBPB Westmere", "EPYC-Milan EPYC-Rome EPYC-IBPB"], "EPYC-Rome"),
        (["EPYC Opteron_G3 Westmere", "Skylake-Server Westmere"], "Westmere"),
        (["Westmere", ""], "Westmere"),
        (["Westmere", "EPYC"], ""),
        (["486 Future-v1"], ""),
        ([""], ""),
        ([], ""),
    ],
)
def test_the_best_model_is_the_newest_that_all_hosts_offer(offers, best):
    assert cpu_models.best_common({"KVM_CPU_MODELS": models}.get for models in offers) == best


def test_arm_and_simulated_hosts_do_not_limit_the_model():
    real = {"KVM_CPU_MODELS": "Nehalem"}.get
    arm = {"ARCH": "aarch64", "KVM_CPU_MODELS": "cortex-a72"}.get
    simulated = {"HYPERVISOR": "dummy"}.get
    assert cpu_models.best_common([real, arm, simulated]) == "Nehalem"
    assert cpu_models.best_common([simulated]) == "Skylake-Server"
    assert cpu_models.best_common([simulated, {"HYPERVISOR": "kvm"}.get]) == ""
