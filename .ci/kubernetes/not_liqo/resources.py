"""The kinds of objects that Liqo uses, with their definitions."""
import dataclasses
import os
import subprocess
import time

import api

REMOTE_CLUSTER = "liqo.io/remote-cluster-id"


@dataclasses.dataclass
class Kind:
    version: str
    name: str
    plural: str
    has_namespace: bool = True
    has_status: bool = True

    def path(self, namespace=None):
        root = "/api" if self.version == "v1" else "/apis"
        return f"{root}/{self.version}/{f'namespaces/{namespace}/' if namespace else ''}{self.plural}"

    def path_of(self, item):
        return f"{self.path(item['metadata'].get('namespace'))}/{name_of(item)}"

    def find(self, cluster, namespace=None):
        """Returns the objects by their names."""
        return {name_of(item): item for item in cluster.items(self.path(namespace))}

    def create(self, cluster, metadata, status=None, **fields):
        item = {"apiVersion": self.version, "kind": self.name, "metadata": metadata} | fields
        created = cluster.call("POST", self.path(metadata.get("namespace")) + "?fieldValidation=Strict", item)
        if created:
            say(f"created the {self.name} {name_of(item)}")
        if created and status:
            cluster.call("PATCH", self.path_of(created) + "/status?fieldValidation=Strict", {"status": status}, api.MERGE)
        return created

    def update(self, cluster, item, part=""):
        """Writes an object, or its `/status`, unless it has changed since it was read."""
        return cluster.call("PUT", self.path_of(item) + part, {"apiVersion": self.version, "kind": self.name} | item)

    def delete(self, cluster, item, **options):
        if cluster.call("DELETE", self.path_of(item), {"preconditions": {"uid": item["metadata"]["uid"]}} | options):
            say(f"deleted the {self.name} {name_of(item)}")

    def as_owner(self, item):
        """Returns the references with which the cluster deletes an object after this one."""
        owner = {"apiVersion": self.version, "kind": self.name, "name": name_of(item), "uid": item["metadata"]["uid"]}
        return [owner | {"controller": True, "blockOwnerDeletion": True}]

    def release(self, cluster, item, finalizer):
        if finalizer in item["metadata"].get("finalizers", []):
            item["metadata"]["finalizers"].remove(finalizer)
            self.update(cluster, item)


NAMESPACES = Kind("v1", "Namespace", "namespaces")
NODES = Kind("v1", "Node", "nodes")
PODS = Kind("v1", "Pod", "pods")
FOREIGN_CLUSTERS = Kind("core.liqo.io/v1beta1", "ForeignCluster", "foreignclusters", has_namespace=False)
IDENTITIES = Kind("authentication.liqo.io/v1beta1", "Identity", "identities")
SLICES = Kind("authentication.liqo.io/v1beta1", "ResourceSlice", "resourceslices")
TENANTS = Kind("authentication.liqo.io/v1beta1", "Tenant", "tenants")
OFFLOADINGS = Kind("offloading.liqo.io/v1beta1", "NamespaceOffloading", "namespaceoffloadings")
QUOTAS = Kind("offloading.liqo.io/v1beta1", "Quota", "quotas", has_status=False)
SHADOW_PODS = Kind("offloading.liqo.io/v1beta1", "ShadowPod", "shadowpods")
VIRTUAL_NODES = Kind("offloading.liqo.io/v1beta1", "VirtualNode", "virtualnodes")
DEFINITIONS = Kind("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions")


def define(kubeconfig):
    """Adds Liqo's kinds to a cluster, and waits until it serves them."""
    cluster = api.Cluster(kubeconfig)
    kinds = [FOREIGN_CLUSTERS, IDENTITIES, SLICES, TENANTS, OFFLOADINGS, QUOTAS, SHADOW_PODS, VIRTUAL_NODES]
    if folder := os.environ.get("LIQO_CRDS"):
        subprocess.run(["kubectl", "--kubeconfig", kubeconfig, "apply", "--server-side", "--filename", folder], check=True)
    else:
        for kind in kinds:
            group, version = kind.version.split("/")
            schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            version = {"name": version, "served": True, "storage": True, "schema": schema}
            version["subresources"] = {"status": {}} if kind.has_status else {}
            spec = {"group": group, "names": {"kind": kind.name, "plural": kind.plural}, "versions": [version]}
            spec["scope"] = "Namespaced" if kind.has_namespace else "Cluster"
            DEFINITIONS.create(cluster, {"name": f"{kind.plural}.{group}"}, spec=spec)
    while not all(cluster.call("GET", kind.path()) for kind in kinds):
        time.sleep(0.1)


def name_of(item):
    return item["metadata"]["name"]


def labels_of(item):
    return item["metadata"].get("labels", {})


def annotations_of(item):
    return item["metadata"].get("annotations", {})


def is_ending(item):
    return "deletionTimestamp" in item["metadata"]


def now():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def say(text):
    print(f"{now()} not Liqo: {text}", flush=True)
