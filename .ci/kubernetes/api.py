"""The API server of a cluster that `cluster up` has started, for the programs of the lab."""

import base64
import http.client
import json
import re
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

MERGE = "application/merge-patch+json"
# Seconds before the next attempt after a failure, such as a restart of the API server.
RETRY_PAUSE = 1

Item = dict[str, Any]
Request = tuple[str, str, str | None, dict[str, str]]


class Refused(RuntimeError):
    """The API server has answered with an error."""


FAILURES = (OSError, http.client.HTTPException, json.JSONDecodeError, Refused)


class Cluster:
    def __init__(self, kubeconfig: str, user: str | None = None, group: str | None = None) -> None:
        """Acts as the administrator, or with the rights of this user."""
        text = Path(kubeconfig).read_text()

        def find(pattern: str) -> str:
            return str(re.findall(pattern, text)[0])

        self.address = find(r'server: "https://([^"]+)"')
        token = find(r"token: ([^}]+)}")
        headers = {"Authorization": f"Bearer {token}", "Impersonate-User": user, "Impersonate-Group": group}
        self.headers = {name: value for name, value in headers.items() if value}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # The API server has a certificate of its own.
        self.tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        authority = base64.b64decode(find(r"certificate-authority-data: ([^}]+)}")).decode()
        self.tls.load_verify_locations(cadata=authority)
        self.thread = threading.local()

    def connect(self, timeout: float | None) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.address, context=self.tls, timeout=timeout)

    def call(self, method: str, path: str, body: object = None, kind: str = "application/json") -> Any:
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

    def exchange(self, request: Request) -> tuple[int, bytes]:
        # Each thread keeps its connection, since a handshake costs more than most requests.
        connection = vars(self.thread).pop("connection", None) or self.connect(60)
        connection.request(*request)
        response = connection.getresponse()
        text = response.read()
        self.thread.connection = connection
        return response.status, text

    def items(self, path: str) -> list[Item]:
        return list(self.call("GET", path)["items"])

    def nodes(self) -> list[Item]:
        return self.items("/api/v1/nodes")

    def watch(self, path: str, changed: Callable[[], object]) -> None:
        """Calls a function after each change of the objects of a path, from now on."""
        Mirror(self, path, changed)


class Mirror:
    """A copy of the objects of a path. It calls a function after each change, and sends no requests in between."""

    def __init__(self, cluster: Cluster, path: str, changed: Callable[[], object]) -> None:
        self.cluster, self.path, self.changed = cluster, path, changed
        self.by_id: dict[str, Item] = {}
        self.listed = threading.Event()
        threading.Thread(target=self.run, daemon=True).start()

    def items(self) -> list[Item]:
        self.listed.wait()
        return list(self.by_id.values())

    def run(self) -> NoReturn:
        while True:
            try:
                self.follow()
            except FAILURES:
                time.sleep(RETRY_PAUSE)

    def follow(self) -> None:
        listing = self.cluster.call("GET", self.path)
        if listing is None:
            raise Refused(f"{self.path} doesn't exist")
        self.by_id = {item["metadata"]["uid"]: item for item in listing["items"]}
        self.listed.set()
        self.changed()
        connection = self.cluster.connect(None)
        version = listing["metadata"]["resourceVersion"]
        connection.request("GET", f"{self.path}?watch=true&resourceVersion={version}", headers=self.cluster.headers)
        for line in connection.getresponse():
            event = json.loads(line)
            if event.get("type") == "DELETED":
                self.by_id.pop(event["object"]["metadata"]["uid"], None)
            elif event.get("type") in ("ADDED", "MODIFIED"):
                self.by_id[event["object"]["metadata"]["uid"]] = event["object"]
            else:
                raise Refused(line.decode())
            self.changed()


def reconcile(changed: threading.Event, step: Callable[[], object]) -> NoReturn:
    """Runs a step after each change, and again if it has failed."""
    while True:
        changed.wait()
        changed.clear()
        try:
            step()
        except FAILURES as error:
            print(error, flush=True)
            time.sleep(RETRY_PAUSE)
            changed.set()


def status_of(item: Item, condition: str) -> str:
    conditions = item.get("status", {}).get("conditions", [])
    return next((it["status"] for it in conditions if it["type"] == condition), "Unknown")
