"""Converts a zone that is shared with the node, and its offers, to the status of an AvailabilityZone."""

import re
from fractions import Fraction

from catalogue import ARCHITECTURES

ISA = {ours: theirs for theirs, ours in ARCHITECTURES.items()}
MIB, GIB = 2**20, 2**30
SUFFIXES = {"n": Fraction(1, 10**9), "u": Fraction(1, 10**6), "m": Fraction(1, 1000), "": 1}
SUFFIXES |= {letter: 1000 ** (at + 1) for at, letter in enumerate("kMGTPE")}
SUFFIXES |= {f"{letter}i": 1024 ** (at + 1) for at, letter in enumerate("KMGTPE")}
RESOURCES = ("cpu", "memory", "storage")
# A flavour must name a system. Containers bring their own, and the field knows no Arm.
ANY_SYSTEM = {"architecture": "x86_64", "distribution": "OTHER", "version": "OTHER", "license": "NOT_SPECIFIED"}


def amounts(quantities):
    """Returns the numbers of quantities in Kubernetes' format, by resource."""
    parts = {name: re.fullmatch(r"([0-9.]+)(.*)", quantities[name]) for name in RESOURCES if name in quantities}
    return {name: Fraction(it[1]) * SUFFIXES[it[2]] for name, it in parts.items()}


def constraints(zone):
    """Returns the `where` of an intent in a zone. An intent can't name a zone, so its offers have its name as a tag."""
    return {"domains": [zone["owner"]], "tags": [zone["zone"]]}


def selector(zone):
    return f'domain="{zone["owner"]}", tags="{zone["zone"]}", property.zone="{zone["zone"]}", runtime=oci'


def compute_resources(isa, it):
    return {"cpuArchType": isa, "numCPU": f"{int(it['cpu'] * 1000)}m", "memory": it["memory"] // MIB}


def flavour(isa, it):
    # The field has only whole cores.
    cores, memory, storage = max(1, int(it["cpu"])), it["memory"] // MIB, it["storage"] // GIB
    return {
        "flavourId": f"{ARCHITECTURES[isa]}-{cores}cpu-{memory}mb-{storage}gb",
        "cpuArchType": isa,
        "numCPU": cores,
        "memorySize": memory,
        "storageSize": storage,
        "supportedOSTypes": [ANY_SYSTEM],
    }


def status(zone, offers, before):
    """Returns the fields of the status; None removes one. `zone` is None unless the node has registered it."""
    sizes = [it["characteristics"] for it in offers]
    sizes = [(ISA[it["architecture"]], amounts(it)) for it in sizes if it.get("architecture") in ISA]
    if zone and not sizes and before.get("flavoursSupported"):
        # A node sees no offers while its quota is used up.
        return {"state": "AVAILABLE"}
    if not zone or not sizes:
        return {"state": "NOT_AVAILABLE", "flavoursSupported": None, "computeResourceQuotaLimits": None, "reservedComputeResources": None}

    limit, guaranteed = amounts(zone.get("limit", {})), amounts(zone.get("guaranteed", {}))
    largest = [flavour(isa, {name: min(size[name], limit.get(name, size[name])) for name in RESOURCES}) for isa, size in sizes]
    flavours = {it["flavourId"]: it for it in largest}
    architectures = sorted({isa for isa, _ in sizes})

    def quota(isa):
        return {name: limit.get(name, sum(size[name] for other, size in sizes if other == isa)) for name in RESOURCES}

    reserved = [compute_resources(isa, {"cpu": 0, "memory": 0} | guaranteed) for isa in architectures]
    return {
        "state": "AVAILABLE",
        "flavoursSupported": [flavours[name] for name in sorted(flavours)],
        "computeResourceQuotaLimits": [compute_resources(isa, quota(isa)) for isa in architectures],
        "reservedComputeResources": reserved if any(guaranteed.values()) else None,
    }
