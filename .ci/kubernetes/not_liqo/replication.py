"""Copies the consumer's ResourceSlices to the provider, and their status back."""
import base64
import copy

import api

from .resources import REMOTE_CLUSTER, SLICES, annotations_of, is_ending, labels_of, name_of, say

FINALIZER = "crdreplicator.liqo.io/resource"
# The provider's controller ignores a slice without a request for a certificate.
REQUEST = base64.b64encode(b"no real request").decode()


def local_slices(peering):
    wanted = {"liqo.io/replication": "true", "liqo.io/remoteID": peering.provider_id}
    return [it for it in SLICES.find(peering.consumer, peering.at_consumer).values() if wanted.items() <= labels_of(it).items()]


def replicate(peering):
    copies = SLICES.find(peering.guest, peering.at_provider)
    for local in local_slices(peering):
        remote = copies.get(name_of(local))
        try:
            if not is_ending(local):
                keep_copy(peering, local, remote)
            elif remote is None:
                SLICES.release(peering.consumer, local, FINALIZER)
            elif not is_ending(remote):
                SLICES.delete(peering.guest, remote)
        except api.Refused as refusal:
            say(f"refused: {refusal}")


def keep_copy(peering, local, remote):
    if (completed := complete(peering, local)) != local:
        SLICES.update(peering.consumer, completed)
    elif remote is None:
        # Later changes of labels and annotations stay in their cluster.
        labels = labels_of(local) | {"liqo.io/replication": "false", "liqo.io/replicated": "true"}
        labels |= {"liqo.io/originID": peering.consumer_id, REMOTE_CLUSTER: peering.consumer_id}
        metadata = {"name": name_of(local), "namespace": peering.at_provider, "labels": labels, "annotations": annotations_of(local)}
        SLICES.create(peering.guest, metadata, spec=local["spec"])
    elif remote["spec"] != local["spec"]:
        SLICES.update(peering.guest, remote | {"spec": local["spec"]})
    elif remote.get("status", {}) != local.get("status", {}):
        SLICES.update(peering.consumer, local | {"status": remote.get("status", {})}, "/status")


def complete(peering, local):
    local = copy.deepcopy(local)
    defaults = {"consumerClusterID": peering.consumer_id, "providerClusterID": peering.provider_id, "csr": REQUEST}
    local["spec"] = defaults | local.get("spec", {})
    if FINALIZER not in local["metadata"].setdefault("finalizers", []):
        local["metadata"]["finalizers"].append(FINALIZER)
    return local
