"""Converts an ApplicationDeployment to an intent, and the state of that intent back."""

import ipaddress
import re
from typing import NamedTuple
from urllib.parse import urlsplit

import zones
from catalogue import Missing, require

# The names of this program's intents. It leaves all others alone.
OWN_NAME = re.compile(r"ewbi-[0-9a-f-]{36}")


class Plan(NamedTuple):
    intent: dict
    # The interfaces for clients, by the names of their workload and port.
    interfaces: dict


def intent_name(deployment):
    """Returns a name that needs no memory, and differs for a new object with the name of a deleted one."""
    return f"ewbi-{deployment['metadata']['uid']}"


def plan(deployment, catalogue, zone):
    """Returns the plan for a deployment, or raises Unsupported or Missing."""
    spec = deployment["spec"]
    application, zone_id = catalogue.find("application", spec["appId"]), spec["zoneId"]
    info = application["appInfo"]
    listed = [it["zoneId"] for it in info.get("appDeploymentZones", []) if "zoneId" in it]
    is_forbidden = any(it.get("forbid") and zone_id in it.get("zoneId", []) for it in application.get("zoneSettings", []))
    require((not listed or zone_id in listed) and not is_forbidden, f"the application excludes the zone {zone_id}: use another one")
    require(info.get("appQoSProfile", {}).get("appProvisioning", True), "the application permits no instances: set appProvisioning")
    needs_pool = spec["appDetails"]["zoneInfo"].get("resourceConsumption") == "RESERVED_RES_SHALL"
    require(not needs_pool, "this orchestrator has no pools of resources: use another resourceConsumption than RESERVED_RES_SHALL")
    components = catalogue.components_of_application(application)
    if not zone:
        raise Missing(f"the zone {zone_id} is not available")
    intent = {
        "apiVersion": "tombolo/v1",
        "kind": "Intent",
        "metadata": {"name": intent_name(deployment)},
        "spec": {
            "workloads": [it.workload for it in components],
            "where": zones.constraints(zone) | {"architecture": components[0].architecture},
        },
    }
    return Plan(intent, {(it.workload["name"], port): interface for it in components for port, interface in it.interfaces.items()})


def has_ended(intent):
    return intent["phase"] in ("Succeeded", "Failed")


def state_of(intent):
    """Returns the state of an intent's deployment, and its reason."""
    reason = intent.get("reason") or intent.get("problem")
    if intent["state"] == "running":
        return "READY", None
    if intent["state"] == "done":
        return "TERMINATING", "all components have ended successfully"
    if intent["state"] in ("failed", "silent", "restarting"):
        return "FAILED", reason or f"the intent's state is {intent['state']}"
    return unready(intent, reason)


def unready(intent, reason):
    """Returns the state of a deployment on its way to READY. A program that keeps failing stays FAILED between its tries."""
    return ("FAILED", reason or "a component has restarted") if intent["restarts"] else ("PENDING", reason)


def ports_of(intent, interfaces):
    """Returns the port on the node's machine for each interface that has one."""
    urls = {(it["workload"], it["name"]): it["url"] for it in intent["addresses"]}
    return [(interface, urlsplit(urls[key]).port) for key, interface in interfaces.items() if key in urls]


def access_point(interface, address, port):
    try:
        host = {f"ipv{ipaddress.ip_address(address).version}Addresses": [address]}
    except ValueError:
        host = {"fqdn": address}
    return {"interfaceId": interface.id, "accessPoints": {"port": port, **host}}
