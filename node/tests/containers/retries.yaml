# A job that needs both of its retries: it exits with 1, with 2, and then with 0.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: runs }
spec: { resources: { requests: { storage: 1Mi } } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: third-time }
spec:
  backoffLimit: 2
  template:
    spec:
      restartPolicy: OnFailure
      volumes: [{ name: runs, persistentVolumeClaim: { claimName: runs } }]
      containers:
        - name: count
          image: tombolo/test:1
          command: [sh, -c, 'echo >>/runs/all; n=`busybox wc -l </runs/all`; [ $n -gt 2 ] || exit $n']
          resources: { limits: { cpu: 100m, memory: 32Mi } }
          volumeMounts: [{ name: runs, mountPath: /runs }]
