"""Runs the applications that a partner of an operator's Federation Manager orders, as intents of a Tombolo node."""

import argparse
import logging
import time

from clients import Kubernetes, Tombolo
from orchestrator import Orchestrator

# Seconds between two rounds. A round reads six short lists, and writes only differences.
ROUND_INTERVAL = 2
# The files that a pod gets from its cluster.
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def zone_name(text):
    zone_id, _, name = text.partition("=")
    if not zone_id or not name:
        raise argparse.ArgumentTypeError(f"{text!r} is not of the form ID=ZONE")
    return zone_id, name


def options():
    parser = argparse.ArgumentParser(prog="federation-manager", description=__doc__)
    add = parser.add_argument
    add("--federation", required=True, metavar="ID", help="the partner's federationContextId")
    add("--namespace", required=True, help="the namespace with the Federation Manager's objects")
    add("--address", required=True, help="the IP address or name at which clients reach the node's ports")
    add("--node", required=True, metavar="URL", help="the node's API")
    add("--node-token", required=True, metavar="FILE", help="a file with a token of scope operate")
    add("--cluster", default="https://kubernetes.default.svc", metavar="URL", help="the API server; by default the pod's")
    add("--cluster-token", default=f"{ACCOUNT}/token", metavar="FILE", help="a file with the account's token")
    add("--cluster-ca", default=f"{ACCOUNT}/ca.crt", metavar="FILE", help="the authority of the API server's certificate")
    add("--zone", type=zone_name, action="append", default=[], metavar="ID=ZONE", help="the zone of a zoneId with another name")
    return parser.parse_args()


def main():
    it = options()
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
    cluster = Kubernetes(it.cluster, it.cluster_token, it.cluster_ca, it.namespace)
    orchestrator = Orchestrator(cluster, Tombolo(it.node, it.node_token), it.federation, it.address, dict(it.zone))
    while True:
        orchestrator.run_round()
        time.sleep(ROUND_INTERVAL)


main()
