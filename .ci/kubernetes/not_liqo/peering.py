"""Two peered clusters, with the objects and accounts that a peering leaves in them."""
import api

from .resources import FOREIGN_CLUSTERS, IDENTITIES, NAMESPACES, REMOTE_CLUSTER, TENANTS, Kind, now

CONFIG_MAPS = Kind("v1", "ConfigMap", "configmaps")
RBAC = "rbac.authorization.k8s.io"
ROLES = Kind(f"{RBAC}/v1", "ClusterRole", "clusterroles")
BINDINGS = Kind(f"{RBAC}/v1", "RoleBinding", "rolebindings")
CLUSTER_BINDINGS = Kind(f"{RBAC}/v1", "ClusterRoleBinding", "clusterrolebindings")
CONTROLLER = "system:serviceaccount:liqo:liqo-controller-manager"


class Peering:
    """`consumer` and `provider` act as Liqo's controllers in each cluster, and `guest` as the consumer at the provider."""

    def __init__(self, consumer, consumer_id, provider, provider_id):
        self.consumer_id, self.provider_id = consumer_id, provider_id
        # The tenant namespaces: each has the name of the other cluster.
        self.at_consumer, self.at_provider = f"liqo-tenant-{provider_id}", f"liqo-tenant-{consumer_id}"
        install(api.Cluster(consumer), consumer_id)
        install(api.Cluster(provider), provider_id)
        self.consumer, self.provider = api.Cluster(consumer, CONTROLLER), api.Cluster(provider, CONTROLLER)
        self.guest = api.Cluster(provider, consumer_id, "liqo.io")
        self.admit_consumer()
        self.add_provider()

    def admit_consumer(self):
        metadata = add_tenant_namespace(self.provider, self.at_provider, self.consumer_id)
        rule = {"apiGroups": ["authentication.liqo.io"], "resources": ["resourceslices", "resourceslices/status"], "verbs": ["*"]}
        role = "liqo-remote-controlplane"
        ROLES.create(self.provider, {"name": role}, rules=[rule])
        BINDINGS.create(self.provider, metadata | {"name": role}, **grant(role, self.consumer_id))
        spec = {"clusterID": self.consumer_id, "authzPolicy": "KeysExchange", "tenantCondition": "Active"}
        TENANTS.create(self.provider, metadata, {"tenantNamespace": self.at_provider}, spec=spec)
        add_foreign_cluster(self.provider, self.consumer_id, "Consumer", "AuthTenantStatus", {"local": self.at_provider})

    def add_provider(self):
        metadata = add_tenant_namespace(self.consumer, self.at_consumer, self.provider_id)
        spec = {"clusterID": self.provider_id, "type": "ControlPlane", "namespace": self.at_provider}
        spec["authParams"] = {"apiServer": f"https://{self.provider.address}"}
        IDENTITIES.create(self.consumer, metadata | {"name": f"controlplane-{self.provider_id}"}, spec=spec)
        namespaces = {"local": self.at_consumer, "remote": self.at_provider}
        add_foreign_cluster(self.consumer, self.provider_id, "Provider", "AuthIdentityControlPlaneStatus", namespaces)


def install(cluster, cluster_id):
    NAMESPACES.create(cluster, {"name": "liqo"})
    metadata = {"name": "liqo-clusterid-configmap", "namespace": "liqo", "labels": {"app.kubernetes.io/name": "clusterid-configmap"}}
    CONFIG_MAPS.create(cluster, metadata, data={"CLUSTER_ID": cluster_id})
    CLUSTER_BINDINGS.create(cluster, {"name": "liqo-controller-manager"}, **grant("cluster-admin", CONTROLLER))


def grant(role, user):
    subject = {"apiGroup": RBAC, "kind": "User", "name": user}
    return {"roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}, "subjects": [subject]}


def add_tenant_namespace(cluster, namespace, other):
    """Returns the metadata of an object in it that stands for the other cluster."""
    NAMESPACES.create(cluster, {"name": namespace, "labels": {REMOTE_CLUSTER: other, "liqo.io/tenant-namespace": "true"}})
    return {"name": other, "namespace": namespace, "labels": {REMOTE_CLUSTER: other}}


def add_foreign_cluster(cluster, other, role, authentication, namespaces):
    def module(condition, status):
        return {"enabled": True, "conditions": [{"type": condition, "status": status, "lastTransitionTime": now()}]}

    modules = {"networking": module("NetworkConnectionStatus", "Established"), "authentication": module(authentication, "Ready")}
    status = {"role": role, "tenantNamespace": namespaces, "modules": modules | {"offloading": {"enabled": False}}}
    FOREIGN_CLUSTERS.create(cluster, {"name": other, "labels": {REMOTE_CLUSTER: other}}, status, spec={"clusterID": other})
