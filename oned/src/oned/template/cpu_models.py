"""Ranks libvirt's x86 CPU models, and lists the instruction sets of each generation.

A model's name is that of its generation, such as Haswell, with optional suffixes for a variant, as
in Haswell-noTSX-IBRS or Haswell-v4.
"""

import re
from collections.abc import Callable, Iterable

_GENERATIONS = {
    "qemu64": ("", "sse sse2 pni"),
    "Conroe": ("qemu64", "ssse3"),
    "Opteron_G3": ("qemu64", "cx16 popcnt sse4a"),
    "Penryn": ("Conroe", "cx16 sse4.1"),
    "Nehalem": ("Penryn", "popcnt sse4.2"),
    "Westmere": ("Nehalem", "aes"),
    "Denverton": ("Westmere", "movbe sha-ni"),
    "Snowridge": ("Denverton", "gfni"),
    "SandyBridge": ("Westmere", "avx pclmuldq xsave"),
    "Opteron_G4": ("SandyBridge", "fma4 sse4a xop"),
    "Opteron_G5": ("Opteron_G4", "fma tbm"),
    "IvyBridge": ("SandyBridge", "fsgsbase smep"),
    "Haswell": ("IvyBridge", "avx2 bmi1 bmi2 fma movbe"),
    "Broadwell": ("Haswell", "adx rdseed smap"),
    "Skylake-Client": ("Broadwell", "xsavec"),
    "EPYC": ("Skylake-Client", "sha-ni sse4a"),
    "EPYC-Rome": ("EPYC", "clwb rdpid"),
    "EPYC-Milan": ("EPYC-Rome", "pku"),
    "SierraForest": ("Skylake-Client", "avx-vnni gfni sha-ni vaes"),
    "ClearwaterForest": ("SierraForest", ""),
    "Skylake-Server": ("Skylake-Client", "avx512bw avx512cd avx512dq avx512f avx512vl clwb"),
    "Cascadelake-Server": ("Skylake-Server", "avx512vnni"),
    "Cooperlake": ("Cascadelake-Server", "avx512-bf16"),
    "Icelake-Server": ("Cascadelake-Server", "avx512vbmi gfni pku vaes"),
    "EPYC-Genoa": ("Icelake-Server", "avx512-bf16 rdpid sha-ni sse4a"),
    "EPYC-Turin": ("EPYC-Genoa", "avx-vnni"),
    "SapphireRapids": ("Icelake-Server", "amx-tile avx-vnni avx512-bf16 rdpid sha-ni"),
    "GraniteRapids": ("SapphireRapids", "amx-fp16"),
    "DiamondRapids": ("GraniteRapids", ""),
}
"""From worst to best: a generation whose instruction sets each includes, and those that it adds.

Only the main ones are listed, which every variant has and no microcode update adds.
"""

INSTRUCTION_SETS = frozenset(name for _, added in _GENERATIONS.values() for name in added.split())

_RANKS = {generation: rank for rank, generation in enumerate(_GENERATIONS)}
_VARIANT = re.compile(r"-(noTSX|IBRS|IBPB|v[0-9]+)")
_VERSION = re.compile(r"-v([0-9]{1,3})$")
_OF_SIMULATED_HOSTS = "Skylake-Server"


def instruction_sets(model: str) -> frozenset[str]:
    """Return the main instruction sets of a model as libvirt names them; none if it is unknown."""
    base, added = _GENERATIONS.get(_generation(model), ("", ""))
    return frozenset(added.split()).union(instruction_sets(base) if base else ())


def best_common(hosts: Iterable[Callable[[str], str | None]]) -> str:
    """Return the best x86 model that all hosts offer, or "" if none is known.

    Each host is given as a function that reads its attributes, such as ``host.template.get``. ARM
    hosts and hosts that report no models are skipped. Simulated hosts run any model: if there are
    only such hosts, a typical one is returned.
    """
    x86_hosts = [read for read in hosts if read("ARCH") != "aarch64"]
    offers = [set(models.split()) for read in x86_hosts if (models := read("KVM_CPU_MODELS"))]
    if not offers:
        are_simulated = {read("HYPERVISOR") for read in x86_hosts} == {"dummy"}
        return _OF_SIMULATED_HOSTS if are_simulated else ""
    common = (model for model in set.intersection(*offers) if _generation(model) in _RANKS)
    return max(common, key=_rank, default="")


def _generation(model: str) -> str:
    """Return a model's name without the suffixes of its variant."""
    return _VARIANT.sub("", model)


def _rank(model: str) -> tuple[int, int, int, str]:
    """Return a sort key: by generation, then version, then mitigations such as -IBRS and -noTSX.

    Version 1 ranks below the plain name, which means the same and is known to every libvirt.
    """
    suffix = _VERSION.search(model)
    version = int(suffix[1]) if suffix else 0
    return _RANKS[_generation(model)], -1 if version == 1 else version, len(model), model
