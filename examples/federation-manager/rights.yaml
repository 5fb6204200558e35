# The program's account. Apply this in the namespace with the Federation Manager's objects.
apiVersion: v1
kind: ServiceAccount
metadata: { name: tombolo-orchestrator }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: tombolo-orchestrator }
rules:
  - apiGroups: [opg.ewbi.katalis.com]
    resources: [availabilityzones, images, artefacts, applicationonboardings, applicationdeployments]
    verbs: [list]
  - apiGroups: [opg.ewbi.katalis.com]
    resources: [availabilityzones/status, images/status, artefacts/status, applicationonboardings/status, applicationdeployments/status]
    verbs: [patch]
  # For the annotation with the reason of a state.
  - apiGroups: [opg.ewbi.katalis.com]
    resources: [applicationdeployments]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: tombolo-orchestrator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: tombolo-orchestrator }
subjects: [{ kind: ServiceAccount, name: tombolo-orchestrator }]
