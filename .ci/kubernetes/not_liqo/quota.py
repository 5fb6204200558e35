"""Decides whether the provider admits a ShadowPod, as Liqo does with `defaultLimitsEnforcement: Hard`."""
import collections
import fractions
import re

from .resources import QUOTAS, SHADOW_PODS, labels_of

CREATOR = "liqo.io/creator-user"
UNITS = {"m": fractions.Fraction(1, 1000), "": 1}
UNITS |= {unit: 1000**power for power, unit in enumerate("kMGT", 1)}
UNITS |= {f"{unit}i": 1024**power for power, unit in enumerate("KMGT", 1)}


def objection(peering, user, spec):
    """Returns the reason against a further pod of this user, or None."""
    quota = QUOTAS.find(peering.provider, peering.at_provider).get(user)
    if quota is None:
        return "there is no Quota"
    if quota["spec"].get("cordoned"):
        return "the Quota is cordoned"
    for container in spec["containers"] + spec.get("initContainers", []):
        requests, limits = (container.get("resources", {}).get(it, {}) for it in ("requests", "limits"))
        if not {"cpu", "memory"} <= requests.keys() or any(amount(it) != amount(limits.get(name, 0)) for name, it in requests.items()):
            return f"the container {container['name']} needs requests for cpu and memory that equal its limits"
    # The ShadowPod of a finished pod counts too, until it is deleted.
    others = [it["spec"]["pod"] for it in peering.provider.items(SHADOW_PODS.path()) if labels_of(it).get(CREATOR) == user]
    used, limits = requests_of(others + [spec]), quota["spec"]["resources"]
    lacking = [name for name in requests_of([spec]) if name not in limits or used[name] > amount(limits[name])]
    return f"the Quota has too little {' and '.join(lacking)}" if lacking else None


def requests_of(specs):
    """A pod counts with its containers together, or with its largest init container. Sidecars count as init containers."""
    total = collections.Counter()
    for spec in specs:
        of_pod = sum(map(requests_of_container, spec["containers"]), collections.Counter())
        for container in spec.get("initContainers", []):
            of_pod |= requests_of_container(container)
        total += of_pod
    return total


def requests_of_container(container):
    return collections.Counter({name: amount(it) for name, it in container.get("resources", {}).get("requests", {}).items()})


def amount(quantity):
    number, unit = re.fullmatch(r"([0-9.]+)(\D*)", str(quantity)).groups()
    return fractions.Fraction(number) * UNITS[unit]
