"""Answers the ResourceSlices at the provider. Another program decides on the resources of a class of its own."""
import copy
import hashlib

from api import status_of

from .resources import QUOTAS, SLICES, TENANTS, annotations_of, labels_of, name_of, now

# Liqo accepts any amounts for its own class, and adds these.
DEFAULTS = {"cpu": "4", "memory": "8Gi", "pods": "110", "ephemeral-storage": "20Gi"}


def remote_slices(peering):
    slices = SLICES.find(peering.provider, peering.at_provider).values()
    return [it for it in slices if labels_of(it).get("liqo.io/replicated") == "true"]


def user_of(peering, name):
    """Returns the user of a slice's virtual kubelet, which is also the name of its Quota."""
    return f"{name}-{hashlib.sha256(peering.consumer_id.encode()).hexdigest()[:12]}"


def answer(peering):
    tenant = TENANTS.find(peering.provider, peering.at_provider).get(peering.consumer_id)
    for known in remote_slices(peering):
        if not tenant or not known["spec"].get("csr") or known["spec"].get("consumerClusterID") != peering.consumer_id:
            continue
        item = copy.deepcopy(known)
        set_condition(item, "Authentication", "Accepted")
        state = tenant["spec"]["tenantCondition"]
        if state == "Active" and item["spec"].get("class", "") in ("", "default"):
            item["status"]["resources"] = DEFAULTS | item["spec"].get("resources", {})
            set_condition(item, "Resources", "Accepted")
        elif state == "Drained" or (state == "Cordoned" and status_of(item, "Resources") == "Unknown"):
            set_condition(item, "Resources", "Denied")
        if item != known:
            SLICES.update(peering.provider, item, "/status")


def set_condition(item, kind, status):
    if status_of(item, kind) != status:
        others = [it for it in item.setdefault("status", {}).get("conditions", []) if it["type"] != kind]
        condition = {"type": kind, "status": status, "reason": f"ResourceSlice{kind}{status}", "lastTransitionTime": now()}
        item["status"]["conditions"] = others + [condition]


def keep_quotas(peering):
    """The Quota of a slice that is denied later stays as it is, even if the slice is cordoned. It goes with its slice."""
    quotas = QUOTAS.find(peering.provider, peering.at_provider)
    for item in remote_slices(peering):
        if status_of(item, "Resources") != "Accepted":
            continue
        user = user_of(peering, name_of(item))
        spec = {"user": user, "limitsEnforcement": "Hard", "resources": item["status"].get("resources", {})}
        cordons = [annotations_of(item).get(key, "false") for key in ("liqo.io/cordon", "liqo.io/cordon-tenant")]
        if any(value not in ("false", "False", "0") for value in cordons):
            spec["cordoned"] = True
        if user not in quotas:
            metadata = {"name": user, "namespace": peering.at_provider, "ownerReferences": SLICES.as_owner(item)}
            QUOTAS.create(peering.provider, metadata, spec=spec)
        elif quotas[user]["spec"] != spec:
            QUOTAS.update(peering.provider, quotas[user] | {"spec": spec})
