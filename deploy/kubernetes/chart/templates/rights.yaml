apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
---
# In the whole cluster: its capacity, and namespaces for contracts. Kubernetes can't limit these rights to the namespaces that
# the node creates: a program with this account could delete others, and take the role below there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [create, delete, list]
  # A namespace stays while it has a customer's data.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list]
  # Offers say whether customers can get volumes: from a default class, or else from volumes that need none.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [list]
  - apiGroups: [node.k8s.io]
    resources: [runtimeclasses]
    verbs: [get]
  # GPUs that only a driver for dynamic resource allocation reports, and the claims for them.
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses, resourceclaims, resourceslices]
    verbs: [list, watch]
  # Copies of the domain's federations, for the users of the cluster.
  - apiGroups: [tombolo.io]
    resources: [federations]
    verbs: [create, delete, list, patch, watch]
  # The node takes the role below in the namespaces that it creates, and can grant no other.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    verbs: [create]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: ["{{ .Release.Name }}-contract"]
    verbs: [bind]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Name }} }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }]
---
# All users of the cluster may read the federations.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}-federations
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  - apiGroups: [tombolo.io]
    resources: [federations]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Name }}-federations
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Name }}-federations }
subjects: [{ kind: Group, name: "system:authenticated", apiGroup: rbac.authorization.k8s.io }]
---
# In the namespaces that the node creates.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}-contract
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, delete]
  # The pods that pass images of libraries on to each machine.
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [create, get, patch]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # Customers run commands in their own pods.
  - apiGroups: [""]
    resources: [pods/attach, pods/exec, pods/portforward]
    verbs: [create, get]
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
  # Customers see the usage of their own pods.
  - apiGroups: [metrics.k8s.io]
    resources: [pods]
    verbs: [get]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, delete]
  - apiGroups: [""]
    resources: [configmaps, persistentvolumeclaims]
    verbs: [create, delete, patch]
  - apiGroups: [""]
    resources: [limitranges, resourcequotas, services]
    verbs: [create, patch]
  # The node raises a contract's limits for the pod that copies its volumes, and reads which volumes their owner has deleted.
  - apiGroups: [""]
    resources: [configmaps, limitranges, resourcequotas]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create, patch]
  # OpenShift admits addresses of pods in endpoints, and such pods, only with these rights.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices/restricted]
    verbs: [create]
  - apiGroups: [security.openshift.io]
    resources: [securitycontextconstraints]
    resourceNames: [tombolo-contract]
    verbs: [use]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create, patch]
---
# In the node's own namespace: the addresses of its Service.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  # OpenShift admits the node's own pod only with this right.
  - apiGroups: [security.openshift.io]
    resources: [securitycontextconstraints]
    resourceNames: [nonroot-v2]
    verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }} }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }]
