apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
data:
  config.toml: |
    role = {{ .Values.role | quote }}
    name = {{ .Values.name | default .Values.domain | quote }}
    listen = ["/ip4/0.0.0.0/tcp/7401", "/ip6/::/tcp/7401"]
    mdns = false
    external-addresses = {{ .Values.externalAddresses | toJson }}
    {{- if .Values.metrics.enabled }}
    metrics = ["[::]:{{ .Values.metrics.port | int }}"]
    {{- end }}
    {{- with .Values.config.top }}
    {{- . | nindent 4 }}
    {{- end }}

    # The price is for these amounts; the node offers what each machine has free.
    [[offer]]
    name = "cluster"
    characteristics = { architecture = "any", cpu = "1", memory = "1Gi", pods = "1", runtimes = ["oci"] }
    price = { amount = {{ .Values.price.amount | quote }}, currency = {{ .Values.price.currency | quote }}, period = {{ .Values.price.period | quote }}, priced = ["cpu", "memory"]{{ with .Values.price.perGpu }}, perGpu = {{ . | quote }}{{ end }} }
    policies.partitionable.min = { cpu = "100m", memory = "16Mi", pods = "1" }
    policies.partitionable.step = { cpu = "100m", memory = "16Mi", pods = "1" }

    [vfabric]
    runtimes = ["oci"]

    [runtime]
    containers = "kubernetes"
    kube-role = "{{ .Release.Name }}-contract"
    kube-service = "{{ .Release.Name }}"
    keep-percent = {{ .Values.keep | toString | trimSuffix "%" | int }}
    isolates-pods = {{ has (toString .Values.isolatesPods) (list "true" "1") }}
    {{- if .Values.timeSlicedForPartners }}
    time-sliced-for-partners = true
    {{- end }}
    {{- with .Values.liqo }}
    {{- if .sell }}
    liqo = true
    {{- end }}
    {{- if or .sell .buy }}
    liqo-namespace = {{ .namespace | default "liqo" | quote }}
    {{- end }}
    {{- end }}
    {{- range $purpose, $class := include "tombolo.priorityClasses" . | fromYaml }}
    kube-{{ $purpose }}-class = {{ $class.name | quote }}
    {{- end }}
    oci-runtime = {{ .Values.runtimeClass | quote }}
    {{- with .Values.gpuRuntimeClass }}
    kube-gpu-class = {{ . | quote }}
    {{- end }}
    {{- with .Values.storage.customerClassName | default .Values.storage.className }}
    kube-storage-class = {{ . | quote }}
    {{- end }}
    {{- with .Values.config.runtime }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- with .Values.virtualNodes }}
    {{- if .enabled }}

    [virtual-nodes]
    enabled = true
    nodes = {{ .nodes | int }}
    cpu = {{ .cpu | toString | quote }}
    memory = {{ .memory | toString | quote }}
    max-price = {{ .maxPrice | quote }}
    {{- with .maxGpuPrice }}
    max-gpu-price = {{ . | quote }}
    {{- end }}
    pods = {{ .pods | default 110 | int }}
    delay = {{ .delay | default "0s" | quote }}
    idle = {{ .idle | quote }}
    port = {{ .port | default 10250 | int }}
    service-ports = {{ .servicePorts | default "" | quote }}
    {{- if .fluidos }}
    fluidos = "[::]:3004"
    {{- end }}
    kube-role = "{{ $.Release.Name }}-remote-pods"
    {{- if and $.Values.liqo $.Values.liqo.buy }}
    liqo = true
    {{- end }}
    {{- end }}
    {{- end }}
    {{- if and .Values.partners (eq .Values.role "supernode") }}

    [[discovery.expose]]
    partners = {{ .Values.partners | toJson }}
    {{- end }}
    {{- with .Values.config.tables }}
    {{- . | nindent 4 }}
    {{- end }}
