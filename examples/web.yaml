# A web server on a virtual node, which is capacity of another cluster: docs/guides/virtual-nodes.md
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  replicas: 1
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      # Allows the pods to use virtual nodes, when the cluster is full.
      tolerations: [{ key: tombolo.io/virtual-node, operator: Exists }]
      # Also sends them there when the cluster has room. Remove this line after you have tried it.
      nodeSelector: { type: virtual-kubelet }
      containers:
        - name: web
          image: busybox:1
          command: [sh, -c, "hostname > /tmp/index.html; exec httpd -f -v -p 8080 -h /tmp"]
          ports: [{ name: http, containerPort: 8080 }]
          resources: { requests: { cpu: 50m, memory: 16Mi }, limits: { cpu: 50m, memory: 32Mi } }
          readinessProbe: { httpGet: { port: http, path: /index.html }, periodSeconds: 1 }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: http }] }
