"""Keeps a ShadowPod at the provider for each pod on one of Liqo's nodes, and gives the pod the status of its twin."""
import api

from . import quota
from .acceptance import user_of
from .namespaces import twins
from .nodes import OFFLOADED, pods_on
from .resources import PODS, SHADOW_PODS, VIRTUAL_NODES, annotations_of, is_ending, labels_of, name_of, say

NODE_NAME = "offloading.liqo.io/nodename"
# The provider's scheduler sees neither the pod's node selector nor its affinity or priority.
COPIED = ["containers", "initContainers", "restartPolicy", "securityContext", "terminationGracePeriodSeconds", "tolerations"]
REPORTED = ["phase", "conditions", "containerStatuses", "initContainerStatuses", "podIP", "podIPs", "startTime"]
TOKEN_VOLUME = "kube-api-access-"


def reflect(peering):
    spaces = twins(peering)
    for node, virtual in VIRTUAL_NODES.find(peering.consumer, peering.at_consumer).items():
        pods = pods_on(peering.consumer, node)
        for original, space in spaces.items():
            shadows, remotes = (kind.find(peering.provider, name_of(space)) for kind in (SHADOW_PODS, PODS))
            locals_ = {name_of(pod): pod for pod in pods if pod["metadata"]["namespace"] == original}
            for name, shadow in shadows.items():
                if labels_of(shadow).get(NODE_NAME) == node and (name not in locals_ or is_ending(locals_[name])):
                    SHADOW_PODS.delete(peering.provider, shadow)
            for name, pod in locals_.items():
                if name in remotes:
                    report(peering.consumer, pod, remotes[name])
                if is_ending(pod):
                    if name not in shadows and name not in remotes:
                        PODS.delete(peering.consumer, pod, gracePeriodSeconds=0)
                # A ShadowPod that the provider has deleted comes back, unless its Quota objects.
                elif name not in shadows and not is_ending(space) and pod["status"]["phase"] not in ("Succeeded", "Failed"):
                    create_shadow(peering, virtual, pod, name_of(space))


def create_shadow(peering, virtual, pod, namespace):
    if OFFLOADED not in labels_of(pod):
        peering.consumer.call("PATCH", PODS.path_of(pod), {"metadata": {"labels": {OFFLOADED: "true"}}}, api.MERGE)
    user, spec = user_of(peering, name_of(virtual)), remote_spec(virtual, pod["spec"])
    if objection := quota.objection(peering, user, spec):
        say(f"the provider refuses the ShadowPod {name_of(pod)}: {objection}")
        return
    labels = {key: value for key, value in labels_of(pod).items() if key != OFFLOADED}
    labels |= {"offloading.liqo.io/origin": peering.consumer_id, "offloading.liqo.io/destination": peering.provider_id}
    labels |= {NODE_NAME: name_of(virtual), quota.CREATOR: user}
    metadata = {"name": name_of(pod), "namespace": namespace, "labels": labels, "annotations": annotations_of(pod)}
    SHADOW_PODS.create(peering.provider, metadata, spec={"pod": spec})


def remote_spec(virtual, local):
    """The pod gets no token of a service account, as with Liqo's support for the API server switched off."""
    without_token = lambda items: [it for it in items if not it["name"].startswith(TOKEN_VOLUME)]
    spec = {field: local[field] for field in COPIED if field in local}
    for container in spec["containers"] + spec.get("initContainers", []):
        container["volumeMounts"] = without_token(container.get("volumeMounts", []))
    spec |= {"volumes": without_token(local.get("volumes", [])), "automountServiceAccountToken": False}
    return spec | {"nodeSelector": virtual["spec"].get("offloadingPatch", {}).get("nodeSelector", {})}


def report(cluster, pod, remote):
    status = pod["status"] | {field: remote["status"][field] for field in REPORTED if field in remote["status"]}
    if status != pod["status"]:
        PODS.update(cluster, pod | {"status": status}, "/status")
