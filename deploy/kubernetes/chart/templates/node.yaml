apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "tombolo.selector" . | nindent 4 }}
  # Commands and tokens need the address before the node is ready.
  publishNotReadyAddresses: true
  ports:
    - name: nodes
      port: {{ .Values.service.port }}
      targetPort: nodes
      protocol: TCP
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "tombolo.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: 1
  selector:
    matchLabels: {{- include "tombolo.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tombolo.labels" . | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: tombolo
        # The node reads its configuration when it starts.
        tombolo.io/config: {{ include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      {{- with (include "tombolo.priorityClasses" . | fromYaml).reclaim }}
      {{- if gt (int .value) 0 }}
      # Otherwise its customers could preempt it.
      priorityClassName: {{ .name }}
      {{- end }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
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
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            - init
            - --if-missing
            - --no-offer
            {{- if .Values.join }}
            - --join={{ .Values.join }}
            {{- else }}
            - --domain={{ .Values.domain }}
            {{- end }}
            - --role={{ .Values.role }}
          securityContext: &confined { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: data, mountPath: /data }]
      containers:
        - name: tombolo
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args: [run, --config=/etc/tombolo/config.toml]
          ports:
            - { name: nodes, containerPort: 7401 }
            {{- if .Values.metrics.enabled }}
            - { name: metrics, containerPort: {{ .Values.metrics.port | int }} }
            {{- end }}
            {{- if .Values.virtualNodes.enabled }}
            - { name: kubelet, containerPort: {{ .Values.virtualNodes.port | default 10250 }} }
            {{- if .Values.virtualNodes.fluidos }}
            - { name: fluidos, containerPort: 3004 }
            {{- end }}
            {{- end }}
          # A large ledger takes a while to read.
          startupProbe: { exec: { command: &status [tombolo, status] }, periodSeconds: 2, failureThreshold: 300, timeoutSeconds: 5 }
          readinessProbe: { tcpSocket: { port: nodes } }
          livenessProbe: { exec: { command: *status }, periodSeconds: 30, failureThreshold: 4, timeoutSeconds: 10 }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: *confined
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/tombolo }
      volumes:
        - name: config
          configMap: { name: {{ .Release.Name }} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
