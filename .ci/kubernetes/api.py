"""The API server of a cluster that `cluster up` has started, for the programs of the lab."""
import base64
import http.client
import json
import re
import ssl
import threading

MERGE = "application/merge-patch+json"


class Refused(RuntimeError):
    """The API server has answered with an error."""


class Cluster:
    def __init__(self, kubeconfig, user=None, group=None):
        """Acts as the administrator, or with the rights of this user."""
        text = open(kubeconfig).read()
        find = lambda pattern: re.search(pattern, text).group(1)
        self.address = find(r'server: "https://([^"]+)"')
        headers = {"Authorization": "Bearer " + find(r"token: ([^}]+)}"), "Impersonate-User": user, "Impersonate-Group": group}
        self.headers = {name: value for name, value in headers.items() if value}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # The API server has a certificate of its own.
        self.tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        authority = base64.b64decode(find(r"certificate-authority-data: ([^}]+)}")).decode()
        self.tls.load_verify_locations(cadata=authority)
        self.thread = threading.local()

    def connect(self, timeout):
        return http.client.HTTPSConnection(self.address, context=self.tls, timeout=timeout)

    def call(self, method, path, body=None, kind="application/json"):
        """Returns the response; None if the object is gone, has changed, or exists already."""
        request = (method, path, None if body is None else json.dumps(body), self.headers | {"Content-Type": kind})
        try:
            status, text = self.exchange(request)
        except (ConnectionError, ssl.SSLError):
            # The server has closed an idle connection.
            status, text = self.exchange(request)
        if status in (404, 409):
            return None
        if status >= 400:
            raise Refused(f"{method} {path}: {text.decode()}")
        return json.loads(text)

    def exchange(self, request):
        # Each thread keeps its connection, since a handshake costs more than most requests.
        connection = vars(self.thread).pop("connection", None) or self.connect(60)
        connection.request(*request)
        response = connection.getresponse()
        text = response.read()
        self.thread.connection = connection
        return response.status, text

    def items(self, path):
        return self.call("GET", path)["items"]

    def nodes(self):
        return self.items("/api/v1/nodes")

    def watch(self, path, changed):
        """Calls a function after each change of the objects of a path, from now on."""

        def follow():
            while True:
                connection = self.connect(None)
                connection.request("GET", f"{path}?watch=true&resourceVersion=0", headers=self.headers)
                for _ in connection.getresponse():
                    changed()

        threading.Thread(target=follow, daemon=True).start()


def status_of(item, condition):
    conditions = item.get("status", {}).get("conditions", [])
    return next((it["status"] for it in conditions if it["type"] == condition), "Unknown")
