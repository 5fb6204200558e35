"""Extends the consumer's namespaces that have a NamespaceOffloading to the provider. Knows no cluster selectors."""
import base64
import json

import admission
import api

from .nodes import TAINT
from .resources import NAMESPACES, OFFLOADINGS, REMOTE_CLUSTER, VIRTUAL_NODES, annotations_of, is_ending, labels_of

ENABLED = "liqo.io/scheduling-enabled"
ORIGINAL = "liqo.io/original-name"


def twins(peering):
    """Returns the provider's namespace for each offloaded one of the consumer."""
    spaces = NAMESPACES.find(peering.provider).values()
    own = [it for it in spaces if labels_of(it).get(REMOTE_CLUSTER) == peering.consumer_id and ORIGINAL in annotations_of(it)]
    return {annotations_of(it)[ORIGINAL]: it for it in own}


def offload(peering):
    offloadings = {it["metadata"]["namespace"]: it for it in peering.consumer.items(OFFLOADINGS.path())}
    for name, offloading in offloadings.items():
        if "status" not in offloading:
            peering.consumer.call("PATCH", f"{NAMESPACES.path()}/{name}", {"metadata": {"labels": {ENABLED: "true"}}}, api.MERGE)
            status = {"remoteNamespaceName": f"{name}-{peering.consumer_id}"}
            OFFLOADINGS.update(peering.consumer, offloading | {"status": status}, "/status")
    # The provider has these namespaces only while the consumer has a VirtualNode for it.
    wanted = offloadings.keys() if VIRTUAL_NODES.find(peering.consumer, peering.at_consumer) else set()
    known = twins(peering)
    for name in wanted - known.keys():
        metadata = {"name": f"{name}-{peering.consumer_id}", "labels": {REMOTE_CLUSTER: peering.consumer_id}}
        NAMESPACES.create(peering.provider, metadata | {"annotations": {ORIGINAL: name}})
    for name in known.keys() - wanted:
        if not is_ending(known[name]):
            NAMESPACES.delete(peering.provider, known[name])


def admit_pods(peering):
    """Adds the toleration for Liqo's nodes to new pods of offloaded namespaces. Older pods never get it.

    With the strategy `Remote`, it also requires such a node. Unlike Liqo, it then replaces the pod's own affinity.
    """

    def decide(request):
        toleration = {"key": TAINT["key"], "operator": "Exists", "effect": TAINT["effect"]}
        tolerations = request["object"]["spec"].get("tolerations", []) + [toleration]
        patch = [{"op": "add", "path": "/spec/tolerations", "value": tolerations}]
        offloading = OFFLOADINGS.find(peering.consumer, request["namespace"])["offloading"]
        if offloading["spec"]["podOffloadingStrategy"] == "Remote":
            rule = {"key": "liqo.io/type", "operator": "In", "values": ["virtual-node"]}
            required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}}
            patch.append({"op": "add", "path": "/spec/affinity", "value": {"nodeAffinity": required}})
        return {"patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(patch).encode()).decode()}

    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}
    hook = {"name": "pods.not-liqo.example", "rules": [rule], "namespaceSelector": {"matchLabels": {ENABLED: "true"}}}
    admission.serve(peering.consumer, "Mutating", hook, decide)
