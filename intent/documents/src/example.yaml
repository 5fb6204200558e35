# An intent describes what you want to run, and Tombolo finds a machine for it. Start it with `tombolo submit --wait FILE`.
# To update it while it is running, add `--replace`.
apiVersion: tombolo/v1
kind: Intent
metadata: { name: hello }
spec:
  workloads:
    - name: web
      # A WebAssembly component that comes with Tombolo. With `tombolo submit`, you can also give the path of your own component.
      # To run a container, use `image: NAME` instead.
      wasm: example:hello
      resources: { cpu: 100m, memory: 64Mi }
      # The port that the program listens on. Add `local: 8080` to choose the port on your machine.
      ports: [{ name: http, port: 80 }]
      env: { GREETING: hello }
      replicas: 1
  # The length of its contracts, which are renewed while it runs.
  term: 1h
  # How long to wait for capacity before the first start.
  # wait: 10m
  # Where it may run, and the most that it may cost per hour:
  # where: { location: IT }
  # price: { max: 0.10 }
