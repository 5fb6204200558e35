{{/* The PriorityClasses as YAML, by their purposes. A class can't change its value, so its name contains that. */}}
{{- define "tombolo.priorityClasses" -}}
{{- $wanted := .Values.priority | default dict }}
{{- if ne (toString $wanted.classes) "false" }}
{{- $firm := 0 }}
{{- if kindIs "invalid" $wanted.firm }}
{{- range (lookup "scheduling.k8s.io/v1" "PriorityClass" "" "").items }}
{{- if .globalDefault }}{{ $firm = int .value }}{{ end }}
{{- end }}
{{- else }}
{{- $firm = int $wanted.firm }}
{{- end }}
guest:
  name: {{ .Release.Name }}-guest
  value: -5
  policy: Never
  description: Workloads that Tombolo runs for borrowers who have agreed to a notice.
firm:
  name: {{ .Release.Name }}-firm-{{ $firm }}
  value: {{ $firm }}
  policy: Never
  description: Workloads that Tombolo runs under firm contracts.
reclaim:
  name: {{ .Release.Name }}-reclaim-{{ $firm }}
  value: {{ $firm }}
  policy: PreemptLowerPriority
  description: Workloads under firm contracts that have lost their room, and the Tombolo node itself.
{{- end }}
{{- end }}
