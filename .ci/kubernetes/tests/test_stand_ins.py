"""Tests `provisioner` and `policies`. KUBECONFIG must lead to a cluster of `cluster` with two machines."""

import json
import subprocess
import sys
import time

import pytest

# Answers on TCP and UDP. The pods run it with this machine's Python, since busybox has no server for UDP.
SERVER = """
import socket, socketserver, threading
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(b'!', self.client_address) if type(self.request) is tuple else self.request.send(b'!')
for kind in socketserver.UDPServer, socketserver.TCPServer:
    for port in 82, 81, 80:
        threading.Thread(target=kind(('', port), Echo).serve_forever).start()
"""
CLIENT = """
import socket, sys
client = socket.socket(type=socket.SOCK_DGRAM if sys.argv[3] == 'UDP' else socket.SOCK_STREAM)
client.settimeout(2)
try:
    client.connect((sys.argv[1], int(sys.argv[2]))), client.send(b'?'), print(client.recv(1).decode())
except TimeoutError:
    print('dropped')
"""
PYTHON = ["chroot", "/host", sys.executable, "-c"]
# The namespace and the machine of each pod.
PODS = {"server": ("one", 0), "near": ("one", 0), "far": ("one", 1), "stranger": ("two", 1)}


def kubectl(*arguments, text=None):
    result = subprocess.run(["kubectl", *arguments], input=text, text=True, capture_output=True, check=False)
    if result.returncode:
        raise RuntimeError(result.stderr)
    return result.stdout.strip()


def create(kind, name, namespace, spec, version="v1"):
    metadata = {"name": name, "namespace": namespace, "labels": {"app": name}}
    kubectl("create", "-f-", text=json.dumps({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}))


def field(item, path, namespace="one"):
    return kubectl("get", "-n", namespace, item, "-o", f"jsonpath={{{path}}}")


def run(name, namespace, machine, container, volume):
    container |= {"name": name, "image": "busybox:1", "volumeMounts": [{"name": "it", "mountPath": "/host"}]}
    machines = field("nodes", ".items[*].metadata.name").split()
    spec = {"containers": [container], "volumes": [{"name": "it", **volume}], "terminationGracePeriodSeconds": 0}
    create("Pod", name, namespace, spec | {"nodeSelector": {"kubernetes.io/hostname": machines[machine]}})
    kubectl("wait", "-n", namespace, f"pod/{name}", "--for=condition=Ready", "--timeout=120s")


def serve(name, namespace, machine):
    container = {"command": [*PYTHON, SERVER], "ports": [{"name": "web", "containerPort": 81}]}
    container["readinessProbe"] = {"tcpSocket": {"port": 80}, "periodSeconds": 1}
    run(name, namespace, machine, container, {"hostPath": {"path": "/"}})


@pytest.fixture(scope="module", autouse=True)
def pods():
    for namespace in "one", "two":
        kubectl("create", "namespace", namespace)
    for name, (namespace, machine) in PODS.items():
        serve(name, namespace, machine)
    yield
    kubectl("delete", "namespace", "one", "two")


@pytest.fixture
def policy():
    def apply(app, **rules):
        spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [it.title() for it in rules], **rules}
        create("NetworkPolicy", app, "one", spec, "networking.k8s.io/v1")

    yield apply
    kubectl("delete", "-n", "one", "networkpolicies", "--all")


def address(pod):
    return field(f"pod/{pod}", ".status.podIP", PODS[pod][0])


def reaches(pod, target, port=80, protocol="TCP"):
    target = address(target) if target in PODS else target
    return kubectl("exec", "-n", PODS[pod][0], pod, "--", *PYTHON, CLIENT, target, str(port), protocol) == "!"


def eventually(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline


def clients():
    return {pod for pod in PODS if pod != "server" and reaches(pod, "server")}


def test_pods_without_a_policy_are_open():
    assert clients() == {"near", "far", "stranger"}


@pytest.mark.parametrize(
    ("peer", "expected"),
    [
        ({"podSelector": {}}, {"near", "far"}),
        ({"podSelector": {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["near"]}]}}, {"far"}),
        ({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "two"}}}, {"stranger"}),
        ({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "far"}}}, {"far"}),
        ({"podSelector": {"matchLabels": {"app": "nobody"}}}, set()),
    ],
)
def test_selectors_choose_the_peers(policy, peer, expected):
    policy("server", ingress=[{"from": [peer]}])
    eventually(lambda: clients() == expected)


def test_a_block_has_exceptions(policy):
    policy("server", ingress=[{"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": [f"{address('far')}/32"]}}]}])
    eventually(lambda: clients() == {"near", "stranger"})


@pytest.mark.parametrize(
    ("port", "expected"),
    [
        ({"port": 80}, {"TCP80"}),
        ({"port": "web"}, {"TCP81"}),
        ({"port": 81, "endPort": 82, "protocol": "UDP"}, {"UDP81", "UDP82"}),
        ({"protocol": "TCP"}, {"TCP80", "TCP81", "TCP82"}),
    ],
)
def test_ports_limit_a_rule(policy, port, expected):
    policy("far", egress=[{"ports": [port]}])
    ports = [(number, protocol) for number in (80, 81, 82) for protocol in ("TCP", "UDP")]
    eventually(lambda: {f"{it[1]}{it[0]}" for it in ports if reaches("far", "server", *it)} == expected)


def test_a_closed_pod_still_sends_replies(policy):
    policy("server", egress=[])
    eventually(lambda: not reaches("server", "far"))
    assert not reaches("server", field("pod/server", ".status.hostIP"), 10256)
    assert reaches("far", "server") and reaches("far", "server", 80, "UDP")


def test_policies_apply_behind_a_service(policy):
    create("Service", "server", "one", {"selector": {"app": "server"}, "ports": [{"port": 80}]})
    service = field("service/server", ".spec.clusterIP")
    policy("server", ingress=[{"from": [{"podSelector": {}}]}])
    eventually(lambda: "server" in field("endpointslices", ".items[*].endpoints[*].targetRef.name"))
    eventually(lambda: not reaches("stranger", "server"))
    assert reaches("far", service) and not reaches("stranger", service)


def test_the_kubelet_probes_a_closed_pod(policy):
    policy("closed", ingress=[], egress=[])
    serve("closed", "one", 1)
    assert not reaches("far", field("pod/closed", ".status.podIP"))


def with_volume(name, **spec):
    spec |= {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}
    create("PersistentVolumeClaim", name, "one", spec)
    run(name, "one", 1, {}, {"persistentVolumeClaim": {"claimName": name}})
    return lambda command: kubectl("exec", "-n", "one", name, "--", "sh", "-c", command)


def resize(claim):
    kubectl("patch", "-n", "one", "pvc", claim, "-p", '{"spec": {"resources": {"requests": {"storage": "128Mi"}}}}')


def test_a_volume_is_full_until_it_grows():
    shell = with_volume("growing")
    assert shell("stat -c '%u %a %n' /host /host/*") == "0 755 /host\n0 700 /host/lost+found"
    with pytest.raises(RuntimeError, match="No space left"):
        shell("dd if=/dev/zero of=/host/file bs=1M count=80")
    resize("growing")
    eventually(lambda: field("pvc/growing", ".status.capacity.storage") == "128Mi")
    shell("dd if=/dev/zero of=/host/file bs=1M count=80")


def test_a_fixed_volume_stays_on_its_machine_and_goes_with_its_claim():
    with_volume("fixed", storageClassName="fixed")
    with pytest.raises(RuntimeError, match="must support resize"):
        resize("fixed")
    volume = field("pvc/fixed", ".spec.volumeName")
    assert field("pod/fixed", ".spec.nodeName") in json.loads(field(f"pv/{volume}", "..values"))
    kubectl("delete", "-n", "one", "pod/fixed", "pvc/fixed")
    eventually(lambda: volume not in kubectl("get", "pv"))
