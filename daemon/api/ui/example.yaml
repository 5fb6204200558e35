# An intent: a workload that runs wherever the pool has room for it. `tombolo submit --wait FILE` runs it, and with `--replace`, it
# changes the one that runs.
apiVersion: tombolo/v1
kind: Intent
metadata: { name: hello }
spec:
  workloads:
    - name: web
      # A component that comes with Tombolo. `image: NAME` runs a container instead, and with `tombolo submit`, `wasm` also takes the
      # path of your own component.
      wasm: example:hello
      resources: { cpu: 100m, memory: 64Mi }
      # The port of the program. `local: 8080` also chooses the one on this machine.
      ports: [{ name: http, port: 80 }]
      env: { GREETING: hello }
      replicas: 1
  # The length of its contracts, which are renewed while it runs.
  term: 1h
  # How long to wait for capacity before the first start.
  wait: 1m
  # Where it may run, and what it may cost in an hour:
  # where: { location: IT }
  # price: { max: 0.10 }
