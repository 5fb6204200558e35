# Tombolo in a cluster that also gets virtual nodes from partners, with the default settings. Build the image first
# (`just release`), and write its name in two places below. Then: kubectl apply -f deploy/kubernetes/virtual-nodes.yaml
# `just manifest` renders this file from the chart with the digest 8952049ef9e706c6.
apiVersion: v1
kind: Namespace
metadata:
  name: tombolo
---
# Source: tombolo/templates/priority.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: tombolo-firm-0
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
value: 0
preemptionPolicy: Never
description: Workloads that Tombolo runs under firm contracts.
---
# Source: tombolo/templates/priority.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: tombolo-guest
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
value: -5
preemptionPolicy: Never
description: Workloads that Tombolo runs for borrowers who have agreed to a notice.
---
# Source: tombolo/templates/priority.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: tombolo-reclaim-0
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
value: 0
preemptionPolicy: PreemptLowerPriority
description: Workloads under firm contracts that have lost their room, and the Tombolo node itself.

---
# Source: tombolo/templates/rights.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
---
# Source: tombolo/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
data:
  config.toml: |
    role = "supernode"
    name = "home"
    listen = ["/ip4/0.0.0.0/tcp/7401", "/ip6/::/tcp/7401"]
    mdns = false
    external-addresses = []

    # The price is for these amounts; the node offers what each machine has free.
    [[offer]]
    name = "cluster"
    characteristics = { architecture = "any", cpu = "1", memory = "1Gi", pods = "1", runtimes = ["oci"] }
    price = { amount = "0", currency = "EUR", period = "hour", priced = ["cpu", "memory"] }
    policies.partitionable.min = { cpu = "100m", memory = "16Mi", pods = "1" }
    policies.partitionable.step = { cpu = "100m", memory = "16Mi", pods = "1" }

    [vfabric]
    runtimes = ["oci"]

    [runtime]
    containers = "kubernetes"
    kube-role = "tombolo-contract"
    kube-service = "tombolo"
    keep-percent = 20
    isolates-pods = false
    kube-firm-class = "tombolo-firm-0"
    kube-guest-class = "tombolo-guest"
    kube-reclaim-class = "tombolo-reclaim-0"
    oci-runtime = ""

    [virtual-nodes]
    enabled = true
    nodes = 16
    cpu = "32"
    memory = "128Gi"
    max-price = ""
    pods = 110
    delay = "0s"
    idle = "60s"
    port = 10250
    service-ports = ""
    kube-role = "tombolo-remote-pods"

    [[discovery.expose]]
    partners = ["*"]

---
# Source: tombolo/templates/resources.yaml
# A copy of what the node knows, in the format of its API. Only the deletion of an Intent has an effect: it is released.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federations.tombolo.io
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
  annotations: { helm.sh/resource-policy: keep }
spec:
  group: tombolo.io
  scope: Cluster
  names: { kind: Federation, plural: federations, singular: federation }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: { type: object, x-kubernetes-preserve-unknown-fields: true }
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
      additionalPrinterColumns:
        - { name: Federation, type: string, jsonPath: .spec.name }
        - { name: State, type: string, jsonPath: .status.state }
        - { name: Policy, type: string, jsonPath: .spec.policy }
---
# Source: tombolo/templates/resources.yaml
# A copy of what the node knows, in the format of its API. Only the deletion of an Intent has an effect: it is released.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: flavours.tombolo.io
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
  annotations: { helm.sh/resource-policy: keep }
spec:
  group: tombolo.io
  scope: Cluster
  names: { kind: Flavour, plural: flavours, singular: flavour }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: { type: object, x-kubernetes-preserve-unknown-fields: true }
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
      additionalPrinterColumns:
        - { name: Domain, type: string, jsonPath: .spec.domain }
        - { name: Arch, type: string, jsonPath: .spec.characteristics.architecture }
        - { name: CPU, type: string, jsonPath: .spec.available.cpu }
        - { name: Memory, type: string, jsonPath: .spec.available.memory }
        - { name: Price, type: string, jsonPath: .spec.price.amount }
        - { name: Currency, type: string, jsonPath: .spec.price.currency }
        - { name: Period, type: string, jsonPath: .spec.price.period }
---
# Source: tombolo/templates/resources.yaml
# A copy of what the node knows, in the format of its API. Only the deletion of an Intent has an effect: it is released.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: contracts.tombolo.io
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
  annotations: { helm.sh/resource-policy: keep }
spec:
  group: tombolo.io
  scope: Cluster
  names: { kind: Contract, plural: contracts, singular: contract }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: { type: object, x-kubernetes-preserve-unknown-fields: true }
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
      additionalPrinterColumns:
        - { name: Role, type: string, jsonPath: .spec.role }
        - { name: State, type: string, jsonPath: .spec.state }
        - { name: CPU, type: string, jsonPath: .spec.partition.cpu }
        - { name: Memory, type: string, jsonPath: .spec.partition.memory }
        - { name: Price, type: string, jsonPath: .spec.price.amount }
        - { name: Currency, type: string, jsonPath: .spec.price.currency }
        - { name: Period, type: string, jsonPath: .spec.price.period }
---
# Source: tombolo/templates/resources.yaml
# A copy of what the node knows, in the format of its API. Only the deletion of an Intent has an effect: it is released.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: intents.tombolo.io
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
  annotations: { helm.sh/resource-policy: keep }
spec:
  group: tombolo.io
  scope: Cluster
  names: { kind: Intent, plural: intents, singular: intent }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: { type: object, x-kubernetes-preserve-unknown-fields: true }
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
      additionalPrinterColumns:
        - { name: Intent, type: string, jsonPath: .spec.name }
        - { name: Phase, type: string, jsonPath: .spec.phase }
        - { name: Reason, type: string, jsonPath: .spec.reason }

---
# Source: tombolo/templates/rights.yaml
# In the whole cluster: its capacity, and namespaces for contracts. Kubernetes can't limit these rights to the namespaces that
# the node creates: a program with this account could delete others, and take the role below there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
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
    resourceNames: ["tombolo-contract"]
    verbs: [bind]
---
# Source: tombolo/templates/rights.yaml
# All users of the cluster may read the federations.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tombolo-federations
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
rules:
  - apiGroups: [tombolo.io]
    resources: [federations]
    verbs: [get, list, watch]
---
# Source: tombolo/templates/rights.yaml
# In the namespaces that the node creates.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tombolo-contract
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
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
# Source: tombolo/templates/virtual-nodes.yaml
# The rights of a kubelet, for the virtual nodes and their pods. Kubernetes can't limit them to these nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tombolo-virtual-nodes
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [create, delete, patch]
  - apiGroups: [""]
    resources: [nodes/status, pods/status]
    verbs: [patch]
  # Pods of a node that ends move elsewhere.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # The names that pods on virtual nodes can open.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  # DaemonSets, because virtual nodes need room for their pods.
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [list]
  # Rules that have no effect on them, for an event.
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list, watch]
  # The node takes the role below in the namespaces of these pods.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: ["tombolo-remote-pods"]
    verbs: [bind]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create, delete, list, patch, watch]
  # OpenShift admits addresses of pods in endpoints only with this right.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices/restricted]
    verbs: [create]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # Copies of offers, contracts and intents.
  - apiGroups: [tombolo.io]
    resources: [contracts, flavours, intents]
    verbs: [create, delete, list, patch, watch]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [intents.tombolo.io]
    verbs: [get]
  # The certificate of the nodes' endpoint, as for other kubelets.
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests]
    verbs: [create, get]
  - apiGroups: [certificates.k8s.io]
    resources: [certificatesigningrequests/approval]
    verbs: [patch, update]
  - apiGroups: [certificates.k8s.io]
    resources: [signers]
    resourceNames: [beta.eks.amazonaws.com/app-serving, kubernetes.io/kubelet-serving]
    verbs: [approve]
  # Who may run commands in pods.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
# Source: tombolo/templates/virtual-nodes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tombolo-remote-pods
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
rules:
  - apiGroups: [""]
    resources: [configmaps, secrets]
    verbs: [get]
---
# Source: tombolo/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tombolo }
subjects: [{ kind: ServiceAccount, name: tombolo, namespace: tombolo }]
---
# Source: tombolo/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tombolo-federations
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tombolo-federations }
subjects: [{ kind: Group, name: "system:authenticated", apiGroup: rbac.authorization.k8s.io }]
---
# Source: tombolo/templates/virtual-nodes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tombolo-virtual-nodes
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: tombolo-virtual-nodes }
subjects: [{ kind: ServiceAccount, name: tombolo, namespace: tombolo }]
---
# Source: tombolo/templates/rights.yaml
# In the node's own namespace: the addresses of its Service.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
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
# Source: tombolo/templates/virtual-nodes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tombolo-virtual-nodes
  namespace: kube-node-lease
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create, patch]
---
# Source: tombolo/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: tombolo }
subjects: [{ kind: ServiceAccount, name: tombolo, namespace: tombolo }]

---
# Source: tombolo/templates/virtual-nodes.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tombolo-virtual-nodes
  namespace: kube-node-lease
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: tombolo-virtual-nodes }
subjects: [{ kind: ServiceAccount, name: tombolo, namespace: tombolo }]
---
# Source: tombolo/templates/virtual-nodes.yaml
# The authority of the API server's certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tombolo-virtual-nodes
  namespace: kube-system
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader }
subjects: [{ kind: ServiceAccount, name: tombolo, namespace: tombolo }]

---
# Source: tombolo/templates/node.yaml
apiVersion: v1
kind: Service
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
  # Commands and tokens need the address before the node is ready.
  publishNotReadyAddresses: true
  ports:
    - name: nodes
      port: 7401
      targetPort: nodes
      protocol: TCP
---
# Source: tombolo/templates/node.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tombolo
  namespace: tombolo
  labels:
    app.kubernetes.io/name: tombolo
    app.kubernetes.io/instance: tombolo
    app.kubernetes.io/version: "0.7.0"
spec:
  serviceName: tombolo
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tombolo
      app.kubernetes.io/instance: tombolo
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tombolo
        app.kubernetes.io/instance: tombolo
        app.kubernetes.io/version: "0.7.0"
      annotations:
        kubectl.kubernetes.io/default-container: tombolo
        # The node reads its configuration when it starts.
        tombolo.io/config: 1c9afb21270df48fb7dece30e5784ae0fa7142f114a74bba784593ae6a388943
    spec:
      serviceAccountName: tombolo
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise, each start would make the node's key readable for the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: init
          image: "tombolo:0.7.0"
          imagePullPolicy: IfNotPresent
          args:
            - init
            - --if-missing
            - --no-offer
            - --domain=home
            - --role=supernode
          securityContext: &confined { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: tombolo
          image: "tombolo:0.7.0"
          imagePullPolicy: IfNotPresent
          args: [run, --config=/etc/tombolo/config.toml]
          ports:
            - { name: nodes, containerPort: 7401 }
            - { name: kubelet, containerPort: 10250 }
          # A large ledger takes a while to read.
          startupProbe: { exec: { command: &status [tombolo, status] }, periodSeconds: 2, failureThreshold: 300, timeoutSeconds: 5 }
          readinessProbe: { tcpSocket: { port: nodes } }
          livenessProbe: { exec: { command: *status }, periodSeconds: 30, failureThreshold: 4, timeoutSeconds: 10 }
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext: *confined
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/tombolo }
      volumes:
        - name: config
          configMap: { name: tombolo }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
