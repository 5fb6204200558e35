"""Keeps a pod for each ShadowPod at the provider, whether or not the consumer is alive. The pod goes with its ShadowPod."""
from .resources import PODS, SHADOW_PODS, annotations_of, is_ending, labels_of, name_of


def keep_pods(peering):
    cluster = peering.provider
    for shadow in cluster.items(SHADOW_PODS.path()):
        phase = shadow.get("status", {}).get("phase")
        if phase in ("Succeeded", "Failed") or is_ending(shadow):
            continue
        pod = cluster.call("GET", PODS.path_of(shadow))
        if pod is None:
            metadata = {"name": name_of(shadow), "namespace": shadow["metadata"]["namespace"], "annotations": annotations_of(shadow)}
            metadata |= {"labels": labels_of(shadow) | {"liqo.io/managed-by": "shadowpod"}}
            PODS.create(cluster, metadata | {"ownerReferences": SHADOW_PODS.as_owner(shadow)}, spec=shadow["spec"]["pod"])
        elif pod["status"]["phase"] != phase:
            SHADOW_PODS.update(cluster, shadow | {"status": {"phase": pod["status"]["phase"]}}, "/status")
