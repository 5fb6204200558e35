# Turns on every option of the chart, for `chart check`.
join: TOKEN
name: edge
keep: 10
partners: [beta]
isolatesPods: true
timeSlicedForPartners: true
runtimeClass: gvisor
gpuRuntimeClass: nvidia
virtualNodes: { enabled: true, servicePorts: 20000-20999, maxPrice: 0.5EUR/h, fluidos: true }
liqo: { sell: true, buy: true, policy: true }
service: { type: NodePort, nodePort: 30001, annotations: { a: b } }
externalAddresses: [/dns/tombolo.example.org/tcp/7401]
metrics: { enabled: true, podMonitor: true, podMonitorLabels: { release: monitoring } }
storage: { className: fast, customerClassName: large }
imagePullSecrets: [{ name: pull }]
nodeSelector: { disk: ssd }
tolerations: [{ key: a, operator: Exists }]
config:
  top: announce = true
  runtime: kube-image-port = 7407
  tables: |
    [library]
    size = "1Gi"
priority: {firm: 100}
