"""Gives the consumer a VirtualNode and a Node for each accepted ResourceSlice, until the slice is gone."""
import calendar
import time

import api

from .replication import local_slices
from .resources import NODES, PODS, REMOTE_CLUSTER, SLICES, VIRTUAL_NODES, annotations_of, is_ending, labels_of, name_of, now

FINALIZER = "virtualnode-controller.liqo.io/finalizer"
TAINT = {"key": "virtual-node.liqo.io/not-allowed", "value": "true", "effect": "NoExecute"}
# The label of the consumer's pods that a virtual kubelet has taken.
OFFLOADED = "liqo.io/shadowPod"
# The cluster takes a node for lost after 50 seconds.
HEARTBEAT_INTERVAL = 10


def create_virtual_nodes(peering):
    """A VirtualNode stays when its slice is denied later."""
    known = VIRTUAL_NODES.find(peering.consumer, peering.at_consumer)
    for item in local_slices(peering):
        name = name_of(item)
        is_wanted = annotations_of(item).get("liqo.io/create-virtual-node", "").lower() not in ("", "false")
        is_accepted = all(api.status_of(item, it) == "Accepted" for it in ("Authentication", "Resources"))
        if is_ending(item) or not is_wanted or not is_accepted:
            continue
        labels = {REMOTE_CLUSTER: peering.provider_id}
        spec = {"clusterID": peering.provider_id, "createNode": True, "labels": labels | item["status"].get("nodeLabels", {})}
        spec["resourceQuota"] = {"hard": item["status"].get("resources", {})}
        if selector := item["status"].get("nodeSelector"):
            spec["offloadingPatch"] = {"nodeSelector": selector}
        if name not in known:
            metadata = {"name": name, "namespace": peering.at_consumer, "labels": labels | {"liqo.io/resourceslice-name": name}}
            metadata |= {"ownerReferences": SLICES.as_owner(item), "finalizers": [FINALIZER]}
            VIRTUAL_NODES.create(peering.consumer, metadata, spec=spec)
        elif not spec.items() <= known[name]["spec"].items():
            VIRTUAL_NODES.update(peering.consumer, known[name] | {"spec": spec})


def keep_nodes(peering):
    nodes = NODES.find(peering.consumer)
    for name, virtual in VIRTUAL_NODES.find(peering.consumer, peering.at_consumer).items():
        if is_ending(virtual):
            remove(peering.consumer, virtual, nodes.get(name))
        elif name in nodes:
            report(peering.consumer, virtual, nodes[name])
        else:
            labels = {"type": "virtual-kubelet", "liqo.io/type": "virtual-node", "kubernetes.io/role": "agent"}
            labels |= {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
            labels["node.kubernetes.io/exclude-from-external-load-balancers"] = "true"
            NODES.create(peering.consumer, {"name": name, "labels": labels | virtual["spec"]["labels"]}, spec={"taints": [TAINT]})


def report(cluster, virtual, node):
    ready = next((it for it in node["status"].get("conditions", []) if it["type"] == "Ready" and it["status"] == "True"), None)
    if ready and time.time() < calendar.timegm(time.strptime(ready["lastHeartbeatTime"], "%Y-%m-%dT%H:%M:%SZ")) + HEARTBEAT_INTERVAL:
        return
    ready = ready or {"type": "Ready", "status": "True", "reason": "KubeletReady", "lastTransitionTime": now()}
    amounts = virtual["spec"]["resourceQuota"]["hard"]
    status = {"capacity": amounts, "allocatable": amounts, "conditions": [ready | {"lastHeartbeatTime": now()}]}
    cluster.call("PATCH", NODES.path_of(node) + "/status", {"status": status}, api.MERGE)


def remove(cluster, virtual, node):
    """Takes the next step: cordons the node, evicts its pods, deletes it, and lets the VirtualNode go."""
    if node is None:
        VIRTUAL_NODES.release(cluster, virtual, FINALIZER)
    elif not node["spec"].get("unschedulable"):
        cluster.call("PATCH", NODES.path_of(node), {"spec": {"unschedulable": True}}, api.MERGE)
    elif pods := [pod for pod in pods_on(cluster, name_of(node)) if OFFLOADED in labels_of(pod) and not is_of_daemon_set(pod)]:
        for pod in pods:
            if not is_ending(pod):
                eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name_of(pod)}}
                cluster.call("POST", PODS.path_of(pod) + "/eviction", eviction)
    elif not is_ending(node):
        NODES.delete(cluster, node)


def pods_on(cluster, node):
    return cluster.items(f"{PODS.path()}?fieldSelector=spec.nodeName%3D{node}")


def is_of_daemon_set(pod):
    return any(owner["kind"] == "DaemonSet" for owner in pod["metadata"].get("ownerReferences", []))
