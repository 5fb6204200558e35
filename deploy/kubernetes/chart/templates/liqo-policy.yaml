{{- $liqo := .Values.liqo | default dict }}
{{- if $liqo.policy }}
# Liqo's role for consumers lets them write all parts of their slices in this cluster, and its own class accepts every request.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ .Release.Name }}-liqo
  labels: {{- include "tombolo.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [authentication.liqo.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [resourceslices, resourceslices/status]
  matchConditions:
    - name: neither-tombolo-nor-liqo
      expression: >-
        request.userInfo.username != "system:serviceaccount:{{ .Release.Namespace }}:{{ .Release.Name }}"
        && !request.userInfo.groups.exists(group, group in ["system:masters", "system:serviceaccounts:{{ $liqo.namespace | default "liqo" }}"])
  variables:
    # Liqo gives capacity only to slices with this label. The slices that this cluster sends to its own providers lack it.
    - name: isReplicated
      expression: object.metadata.?labels[?"liqo.io/replicated"].orValue("") == "true"
    # Slices from before this policy stay as they are.
    - name: isUnchanged
      expression: >-
        oldObject != null && oldObject.metadata.?labels[?"liqo.io/replicated"].orValue("") == "true"
        && oldObject.?spec == object.?spec
  validations:
    - expression: request.?subResource.orValue("") != "status"
      message: only the provider answers a ResourceSlice
    - expression: '!variables.isReplicated || variables.isUnchanged || object.?spec.?class.orValue("") == "tombolo"'
      message: this cluster provides capacity only under contracts, with the class tombolo
    - expression: >-
        oldObject == null || variables.isReplicated || oldObject.metadata.?labels[?"liqo.io/replicated"].orValue("") != "true"
      message: a ResourceSlice of a consumer keeps the label liqo.io/replicated
    - expression: >-
        oldObject == null || !oldObject.metadata.?annotations[?"tombolo.io/cordoned"].hasValue()
        || ["liqo.io/cordon", "tombolo.io/cordoned"].all(name, object.metadata.?annotations[?name].orValue("") == "true")
      message: a ResourceSlice without a contract stays cordoned
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ .Release.Name }}-liqo
  labels: {{- include "tombolo.labels" . | nindent 4 }}
spec:
  policyName: {{ .Release.Name }}-liqo
  validationActions: [Deny]
{{- end }}
