"""This is not Liqo. It stands in for Liqo's controllers between two clusters, and follows their source at the commit
557c199cf41ad6f7ef4685c6624af1a26565d456 of github.com/liqotech/liqo (July 2026).

    cd .ci/kubernetes; python3 -B -m not_liqo CONSUMER_KUBECONFIG CONSUMER_ID PROVIDER_KUBECONFIG PROVIDER_ID

It peers the clusters, prints `ready`, and then each action. LIQO_CRDS names a folder with Liqo's own definitions of its resources,
which `kubectl` on the PATH applies; without it, the definitions accept any field.

| file | stands for |
|---|---|
| resources.py | the definitions in Liqo's chart |
| peering.py | the chart's cluster id, and `liqoctl peer --create-resource-slice=false` |
| replication.py | the controller of local ResourceSlices, and the CRD replicator |
| acceptance.py | the controller of remote ResourceSlices, and the creator of Quotas |
| nodes.py | the creator and the controller of VirtualNodes, and the virtual kubelet's node |
| namespaces.py | the controllers of NamespaceOffloadings and NamespaceMaps, and the webhook for pods |
| reflection.py | the virtual kubelet's pods |
| quota.py | the webhooks for ShadowPods |
| shadows.py | the controller of ShadowPods |

It has no network between the clusters, no certificates, no logs or exec, and reflects nothing but pods.
"""
import sys
import threading

import api

from . import acceptance, namespaces, nodes, reflection, replication, resources, shadows
from .peering import Peering
from .resources import NODES, OFFLOADINGS, PODS, QUOTAS, SHADOW_PODS, SLICES, TENANTS, VIRTUAL_NODES, say

# A round also runs without a change, for heartbeats and for a second try after a refusal.
ROUND_INTERVAL = 3
CONTROLLERS = [
    replication.replicate,
    acceptance.answer,
    acceptance.keep_quotas,
    nodes.create_virtual_nodes,
    nodes.keep_nodes,
    namespaces.offload,
    reflection.reflect,
    shadows.keep_pods,
]


def main():
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    consumer, _, provider, _ = sys.argv[1:]
    for kubeconfig in consumer, provider:
        resources.define(kubeconfig)
    peering = Peering(*sys.argv[1:])
    namespaces.admit_pods(peering)
    changed = threading.Event()
    for kind in SLICES, VIRTUAL_NODES, NODES, OFFLOADINGS, PODS:
        peering.consumer.watch(kind.path(), changed.set)
    for kind in SLICES, TENANTS, QUOTAS, SHADOW_PODS, PODS:
        peering.provider.watch(kind.path(), changed.set)
    say("ready")
    while True:
        changed.wait(ROUND_INTERVAL)
        changed.clear()
        for controller in CONTROLLERS:
            try:
                controller(peering)
            except api.Refused as refusal:
                say(f"refused: {refusal}")


main()
