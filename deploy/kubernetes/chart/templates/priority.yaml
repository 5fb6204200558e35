{{- range include "tombolo.priorityClasses" . | fromYaml }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ .name }}
  labels: {{- include "tombolo.labels" $ | nindent 4 }}
value: {{ .value | int }}
preemptionPolicy: {{ .policy }}
description: {{ .description }}
{{- end }}
