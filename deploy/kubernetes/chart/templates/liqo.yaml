{{- $liqo := .Values.liqo | default dict }}
{{- if and $liqo.buy (not .Values.virtualNodes.enabled) }}
{{- fail "liqo.buy needs virtualNodes.enabled" }}
{{- end }}
{{- if or $liqo.sell $liqo.buy }}
# Liqo's id of this cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-liqo
  namespace: {{ $liqo.namespace | default "liqo" }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}-liqo
  namespace: {{ $liqo.namespace | default "liqo" }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-liqo }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }]
{{- end }}
{{- if $liqo.sell }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}-liqo-provider
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  # The requests of consumers, and the answers to them.
  - apiGroups: [authentication.liqo.io]
    resources: [resourceslices]
    verbs: [list, patch, watch]
  - apiGroups: [authentication.liqo.io]
    resources: [resourceslices/status]
    verbs: [patch]
  - apiGroups: [authentication.liqo.io]
    resources: [tenants]
    verbs: [list, watch]
  # After the end of a contract, its pods end, and no others start.
  - apiGroups: [offloading.liqo.io]
    resources: [quotas]
    verbs: [list, patch, watch]
  - apiGroups: [offloading.liqo.io]
    resources: [shadowpods]
    verbs: [delete, list, watch]
  # A pod of Liqo is nominated for the room of its contract's placeholder.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Name }}-liqo-provider
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Name }}-liqo-provider }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }]
{{- end }}
{{- if $liqo.buy }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Name }}-liqo-buyer
  labels: {{- include "tombolo.labels" . | nindent 4 }}
rules:
  # One request for each contract.
  - apiGroups: [authentication.liqo.io]
    resources: [resourceslices]
    verbs: [create, delete, list, patch, watch]
  # The clusters with which Liqo has peered this one.
  - apiGroups: [core.liqo.io]
    resources: [foreignclusters]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Name }}-liqo-buyer
  labels: {{- include "tombolo.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Name }}-liqo-buyer }
subjects: [{ kind: ServiceAccount, name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }} }]
{{- end }}
