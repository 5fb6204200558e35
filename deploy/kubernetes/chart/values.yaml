# The image that `just release` builds, in a registry that the cluster reaches.
image: tombolo:0.7.0
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# A new domain gets this name. With a token from `tombolo domain invite --role ROLE`, the node joins that domain instead.
domain: home
join: ""
# The name of this node in the tables of its domain; that of the domain if it is empty.
name: ""
# Only supernodes have partners.
role: supernode

# The part of each machine that is never offered, as a whole percentage.
keep: 20%
# The price of one core with 1 GiB of memory.
price:
  amount: "0"
  currency: EUR
  period: hour
  # The price of each GPU or MIG slice, on top of that.
  perGpu: ""
# The partners that see the offers, by their local names.
partners: ["*"]
# Whether they may buy time-sliced GPUs, whose users share the memory and the crashes of a card.
timeSlicedForPartners: false
# Whether the cluster enforces NetworkPolicies. The node tests it; set this if it does and the test fails.
isolatesPods: false
# The RuntimeClass for containers of partners, such as gvisor.
runtimeClass: ""
# The RuntimeClass for other containers with NVIDIA GPUs. k3s needs nvidia.
gpuRuntimeClass: ""

priority:
  # Creates PriorityClasses, with which the cluster's own pods preempt borrowers that have a notice.
  classes: true
  # The priority of firm contracts; the cluster's default one if it is null. Above that of your own pods, such as at 100, a firm
  # contract preempts them to get its room back. Otherwise it ends after a minute without room.
  firm: null

# When this cluster has no room for pods that tolerate tombolo.io/virtual-node, they run at partners, on virtual nodes.
virtualNodes:
  enabled: false
  # The most nodes, and the most that each one may have.
  nodes: 16
  cpu: "32"
  memory: 128Gi
  pods: 110
  # The highest price of a node, such as 0.5EUR/h; any price if it is empty.
  maxPrice: ""
  # The same for a node with GPUs, for each of them.
  maxGpuPrice: ""
  # How long a pod waits for the cluster's own autoscaler, before it gets a node.
  delay: 0s
  # How long a node without pods stays.
  idle: 60s
  # The port for kubectl logs and exec; firewalls admit the API server to this one of kubelets.
  port: 10250
  # The ports for connections from Services to the pods, such as 20000-20999; any if it is empty.
  servicePorts: ""
  # Lets FLUIDOS in this cluster buy nodes, at port 3004 of the Service RELEASE-fluidos. It proves no identity, so every pod that
  # reaches the port can buy, within `nodes` and `maxPrice`, which must then be set.
  fluidos: false

# Between clusters that Liqo has peered, it can make the nodes of contracts.
liqo:
  # Buyers may use Liqo for their contracts with this cluster.
  sell: false
  # This cluster uses it for the capacity that it buys, with virtualNodes.enabled.
  buy: false
  # Admission policies keep Liqo's consumers from getting capacity without a contract. They need Kubernetes 1.30.
  policy: false
  # The namespace in which Liqo is installed.
  namespace: liqo

# The Service for other nodes. Without a load balancer, they use the node port.
service:
  type: LoadBalancer
  port: 7401
  nodePort: null
  annotations: {}
# Addresses at which other networks reach the Service, if the node can't find them: /dns/tombolo.example.org/tcp/7401
externalAddresses: []

# Metrics for Prometheus at /metrics, on a port of their own.
metrics:
  enabled: false
  port: 7406
  # Also creates a PodMonitor for Prometheus' operator. This Secret has a token with the scope read as `token`.
  podMonitor: false
  # Its labels. kube-prometheus-stack reads only those with `release: NAME-OF-ITS-RELEASE`.
  podMonitorLabels: {}
  secret: tombolo-metrics

# The node's own volume. It also holds the input files of jobs, and images and files from customers' libraries, so choose more
# if you lend the cluster. An upgrade can't change these values: resize the PersistentVolumeClaim instead.
storage:
  size: 1Gi
  # The storage class of this volume and of customers' volumes. A cluster without a default class, such as EKS, needs it.
  className: null
  # Another class for customers' volumes. An upgrade can change this one.
  customerClassName: null

resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 1Gi }

# Further lines of config.toml: before its tables, in [runtime], and after it.
config:
  top: ""
  runtime: ""
  tables: ""

nodeSelector: {}
tolerations: []
