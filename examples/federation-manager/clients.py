"""The calls to Kubernetes' API server and to Tombolo's local API. Each raises OSError when it fails."""

import http.client
import json
import ssl
import urllib.error
import urllib.request
from pathlib import Path

# Seconds. The longest call is a search, which asks other nodes.
CALL_TIMEOUT = 30
# The offers of a zone that one search returns; enough to find its sizes of machines.
MAX_OFFERS = 64


class Refusal(OSError):
    """A response with the status of an error."""

    def __init__(self, call, status, detail):
        super().__init__(f"{call} failed with {status}: {detail!r}")
        self.status, self.detail = status, detail


class Client:
    def __init__(self, base, token_file, context=None):
        self.base, self.token_file = base.rstrip("/"), Path(token_file)
        # Without the environment's proxies, which would see the token of the local API.
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

    def call(self, method, path, body=None, content_type="application/json"):
        # Tokens expire, so each call reads the file again.
        headers = {"Authorization": f"Bearer {self.token_file.read_text().strip()}", "Content-Type": content_type}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.base + path, data, headers, method=method)
        call = f"{method} {request.full_url}"
        try:
            with self.opener.open(request, timeout=CALL_TIMEOUT) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            raise Refusal(call, error.code, detail_of(error)) from None
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise OSError(f"{call} failed: {error}") from None


def detail_of(error):
    try:
        problem = json.load(error)
    except (ValueError, http.client.HTTPException):
        return error.reason
    return problem.get("detail") or problem.get("message") or error.reason


class Kubernetes(Client):
    """The Federation Manager's objects in one namespace."""

    def __init__(self, server, token_file, authority_file, namespace):
        base = f"{server.rstrip('/')}/apis/opg.ewbi.katalis.com/v1beta1/namespaces/{namespace}"
        super().__init__(base, token_file, ssl.create_default_context(cafile=authority_file))

    def objects(self, kind):
        return self.call("GET", f"/{kind.lower()}s")["items"]

    def set_status(self, item, status):
        return self.patch(item, "/status", {"status": status})

    def annotate(self, item, name, value):
        return self.patch(item, "", {"metadata": {"annotations": {name: value}}})

    def patch(self, item, part, change):
        """Changes an object, unless somebody else has changed it since it was read. Returns the new object."""
        metadata = item["metadata"]
        change = {**change, "metadata": {**change.get("metadata", {}), "resourceVersion": metadata["resourceVersion"]}}
        # Strict, so that a renamed field is an error, and doesn't vanish.
        path = f"/{item['kind'].lower()}s/{metadata['name']}{part}?fieldValidation=Strict"
        return self.call("PATCH", path, change, "application/merge-patch+json")


class Tombolo(Client):
    """The local API of the partner's node."""

    def zones(self):
        return self.call("GET", "/v1/zones")

    def offers(self, selector):
        return self.call("POST", "/v1/discover", {"selector": selector, "limit": MAX_OFFERS})["candidates"]

    def intents(self):
        return self.call("GET", "/v1/intents")

    def apply(self, intent):
        """Submits an intent, or changes the live one with its name."""
        return self.call("POST", "/v1/applications", {"intent": intent})

    def delete(self, intent):
        self.call("DELETE", f"/v1/intents/{intent['id']}")
