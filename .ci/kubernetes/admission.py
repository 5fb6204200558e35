"""Webhooks on this machine, which the API server of a cluster asks about objects."""
import base64
import http.server
import json
import ssl
import subprocess
import tempfile
import threading

# The address at which clusters reach this machine.
HERE = "198.18.0.254"


class Review(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["request"]
        response = {"uid": request["uid"], "allowed": True} | self.server.decide(request)
        answer = json.dumps({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(answer.encode())


def serve(cluster, kind, hook, decide):
    """Registers a webhook of the kind `Validating` or `Mutating`. `decide` returns fields of the response to a request."""
    server = http.server.ThreadingHTTPServer((HERE, 0), Review)
    server.decide = decide
    # The API server may close a connection early.
    server.handle_error = lambda *_: None
    with tempfile.TemporaryDirectory() as folder:
        key, certificate = f"{folder}/key", f"{folder}/certificate"
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
        command += ["-subj", "/CN=lab", "-addext", f"subjectAltName=IP:{HERE}", "-keyout", key, "-out", certificate]
        subprocess.run(command, capture_output=True, check=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        authority = base64.b64encode(open(certificate, "rb").read()).decode()
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    hook = hook | {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["clientConfig"] = {"url": f"https://{HERE}:{server.server_port}/", "caBundle": authority}
    configuration = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": f"{kind}WebhookConfiguration"}
    configuration |= {"metadata": {"name": hook["name"]}, "webhooks": [hook]}
    path = f"/apis/admissionregistration.k8s.io/v1/{kind.lower()}webhookconfigurations"
    # That of an earlier run has another port.
    cluster.call("DELETE", f"{path}/{hook['name']}")
    cluster.call("POST", path, configuration)
