{{- if .Values.virtualNodes.fluidos }}
{{- if not .Values.virtualNodes.enabled }}
{{- fail "virtualNodes.fluidos needs virtual nodes: set virtualNodes.enabled" }}
{{- end }}
{{- if not .Values.virtualNodes.maxPrice }}
{{- fail "virtualNodes.fluidos lets any caller buy capacity, so it needs a price limit: set virtualNodes.maxPrice, such as 0.5EUR/h" }}
{{- end }}
# FLUIDOS proves no identity, so its port is not one of the Service for other nodes, which has a load balancer.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-fluidos
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "tombolo.selector" . | nindent 4 }}
  ports:
    - { name: fluidos, port: 3004, targetPort: fluidos, protocol: TCP }
{{- end }}
