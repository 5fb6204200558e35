# For OpenShift, before the node itself: lets its account run the pods of contracts. Their containers have the usual users and
# capabilities of published images, and no access to the machine. Then: kubectl apply -f deploy/kubernetes/openshift.yaml
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: tombolo-contract
allowHostDirVolumePlugin: false
allowHostIPC: false
allowHostNetwork: false
allowHostPID: false
allowHostPorts: false
# Only `runtime.sudo` uses escalation and AUDIT_WRITE.
allowPrivilegeEscalation: true
defaultAllowPrivilegeEscalation: false
allowPrivilegedContainer: false
allowedCapabilities: [AUDIT_WRITE, CHOWN, DAC_OVERRIDE, FOWNER, FSETID, SETUID, SETGID, KILL, NET_BIND_SERVICE, SYS_CHROOT]
readOnlyRootFilesystem: false
runAsUser: { type: RunAsAny }
seLinuxContext: { type: MustRunAs }
fsGroup: { type: RunAsAny }
supplementalGroups: { type: RunAsAny }
seccompProfiles: [runtime/default]
volumes: [configMap, downwardAPI, emptyDir, persistentVolumeClaim, projected, secret]
---
# For `runtime.kube-image-port`: lets the small pods that fetch images of libraries use a port of their machine. If the node is in
# another namespace, change the name of the account.
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: tombolo-images
allowHostDirVolumePlugin: false
allowHostIPC: false
allowHostNetwork: false
allowHostPID: false
allowHostPorts: true
allowPrivilegeEscalation: false
allowPrivilegedContainer: false
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: false
runAsUser: { type: MustRunAsRange }
seLinuxContext: { type: MustRunAs }
fsGroup: { type: MustRunAs }
supplementalGroups: { type: RunAsAny }
seccompProfiles: [runtime/default]
volumes: [configMap, downwardAPI, emptyDir, projected, secret]
users: ["system:serviceaccount:tombolo:default"]
