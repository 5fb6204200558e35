"""One round: reads the objects and the intents, and removes their differences. No round needs an earlier one."""

import logging
import time
from contextlib import contextmanager

import deployments
import probe
import zones
from catalogue import Catalogue, Missing, Unsupported, reference_of
from clients import Refusal

KINDS = ("AvailabilityZone", "Image", "Artefact", "ApplicationOnboarding", "ApplicationDeployment")
# The status of a deployment has no field for a reason.
REASON = "tombolo.io/reason"
# Seconds between two searches in a zone, which ask other nodes.
SEARCH_INTERVAL = 30
# The statuses with which the node refuses an intent itself, rather than this program's token or the moment.
INVALID = (400, 404, 409, 413, 422)


def state_in(item):
    status = item.get("status", {})
    return status.get("state") or status.get("appInstanceInfo", {}).get("appInstanceState")


def is_accepted(item):
    """Returns whether the Federation Manager has accepted an object.

    It adds its finalizer to those of a valid federation. It adds labels and identifiers only while an object has no state.
    """
    finalizer = f"katalis.com/{item['kind'].lower()}.opg.ewbi.finalizer"
    return finalizer in item["metadata"].get("finalizers", []) and bool(state_in(item))


def has(current, fields):
    """Returns whether a merge patch with these fields would change nothing."""
    return all(has(current.get(name, {}), it) if isinstance(it, dict) else current.get(name) == it for name, it in fields.items())


@contextmanager
def logged():
    """Logs a failed call or an unreadable object, so that it holds up no other object. The next round repeats it."""
    try:
        yield
    except OSError as error:
        logging.warning("%s", error)
    except KeyError as name:
        logging.warning("an object lacks the field, or has the unknown value, %s: compare its definition with catalogue.py", name)


class Orchestrator:
    def __init__(self, cluster, node, federation, address, zone_names):
        self.cluster, self.node, self.federation, self.address, self.zone_names = cluster, node, federation, address, zone_names
        # These two only save calls: the last intent sent under each name, and the time and offers of each zone's last search.
        self.sent, self.searches = {}, {}

    def run_round(self):
        # If a list fails, the round does nothing: an unreachable cluster must not look like an empty one.
        with logged():
            objects = {kind: [it for it in self.cluster.objects(kind) if self.is_ours(it)] for kind in KINDS}
            intents = [it for it in self.node.intents() if it["phase"] != "Deleted" and deployments.OWN_NAME.fullmatch(it["name"])]
            shared = {it["zone"]: it for it in self.node.zones() if it["state"] == "Registered"}
            self.sweep(intents, {deployments.intent_name(it) for it in objects["ApplicationDeployment"]})
            self.searches = {name: it for name, it in self.searches.items() if time.monotonic() < it[0] + SEARCH_INTERVAL}
            # Of two intents with one name, the live one counts.
            intents.sort(key=deployments.has_ended, reverse=True)
            self.reconcile(objects, {it["name"]: it for it in intents}, shared)

    def is_ours(self, item):
        spec = item["spec"]
        is_partners = spec["relationType"] == "HOST" and spec["federationContextId"] == self.federation
        return is_partners and "deletionTimestamp" not in item["metadata"]

    def sweep(self, intents, wanted):
        """Deletes the intents whose deployments are gone."""
        self.sent = {name: it for name, it in self.sent.items() if name in wanted}
        for intent in intents:
            if intent["name"] not in wanted:
                with logged():
                    self.node.delete(intent)
                    logging.info("deleted the intent %s", intent["name"])

    def reconcile(self, objects, intents, shared):
        catalogue = Catalogue(*([it["spec"] for it in objects[kind]] for kind in ("Image", "Artefact", "ApplicationOnboarding")))

        def zone_of(item):
            zone_id = item["spec"].get("zoneId")
            return shared.get(self.zone_names.get(zone_id, zone_id))

        steps = {
            "AvailabilityZone": lambda it: self.describe(it, zone_of(it)),
            "Image": lambda it: self.check(it, reference_of, "READY", "ERROR"),
            "Artefact": lambda it: self.check(it, catalogue.components_of_artefact, "READY", "ERROR"),
            "ApplicationOnboarding": lambda it: self.check(it, catalogue.components_of_application, "ONBOARDED", "FAILED"),
            "ApplicationDeployment": lambda it: self.deploy(it, catalogue, zone_of(it), intents.get(deployments.intent_name(it))),
        }
        for kind, step in steps.items():
            for item in filter(is_accepted, objects[kind]):
                with logged():
                    step(item)

    def describe(self, item, zone):
        offers = []
        if zone:
            _, offers = self.searches.get(zone["zone"], (0, []))
            if not offers:
                offers = self.node.offers(zones.selector(zone))
                self.searches[zone["zone"]] = (time.monotonic(), offers)
        self.write(item, zones.status(zone, offers, item["status"]))

    def check(self, item, convert, good, bad):
        """Sets the state of an object that runs nothing by itself."""
        try:
            convert(item["spec"])
            status = {"state": good, "message": None}
        except Missing as reason:
            status = {"state": "PENDING", "message": str(reason)}
        except Unsupported as reason:
            status = {"state": bad, "message": str(reason)}
        self.write(item, status, lastUpdated=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))

    def deploy(self, item, catalogue, zone, intent):
        try:
            plan = deployments.plan(item, catalogue, zone)
            self.apply(plan.intent, intent)
        except (Missing, Unsupported) as reason:
            if not intent:
                return self.report(item, "PENDING" if isinstance(reason, Missing) else "FAILED", str(reason), accessPointInfo=None)
            # An intent runs on until its deployment is deleted.
            state, problem = deployments.state_of(intent)
            return self.report(item, state, problem or f"the instance keeps its earlier version: {reason}")
        state, reason = deployments.state_of(intent) if intent else ("PENDING", None)
        if state != "READY":
            return self.report(item, state, reason, accessPointInfo=None)

        ports = deployments.ports_of(intent, plan.interfaces)
        points = [deployments.access_point(interface, self.address, port) for interface, port in ports] or None
        is_known = state_in(item) == "READY" and item["status"].get("accessPointInfo") == points
        answer = is_known or all(probe.answers(interface.protocol, self.address, port) for interface, port in ports)
        if len(ports) < len(plan.interfaces) or not answer:
            state, reason = deployments.unready(intent, f"the interfaces don't answer at {self.address} yet")
            return self.report(item, state, reason, accessPointInfo=None)
        return self.report(item, "READY", None, accessPointInfo=points)

    def apply(self, wanted, intent):
        """Submits or changes an intent. One that has ended stays, as the record of its end."""
        name = wanted["metadata"]["name"]
        if intent and (deployments.has_ended(intent) or self.sent.get(name) == wanted):
            return
        try:
            outcome = self.node.apply(wanted)["outcome"]
        except Refusal as refusal:
            if refusal.status in INVALID:
                raise Unsupported(refusal.detail) from None
            raise
        self.sent[name] = wanted
        logging.info("intent %s: %s", name, outcome)

    def report(self, item, state, reason, **fields):
        # The reason comes first, for those who wait for the state.
        if item["metadata"].get("annotations", {}).get(REASON) != reason:
            item = self.cluster.annotate(item, REASON, reason)
        self.write(item, {"appInstanceInfo": {"appInstanceState": state}, **fields})

    def write(self, item, status, **along):
        # Each change makes the Federation Manager call the partner.
        if not has(item["status"], status):
            item = self.cluster.set_status(item, status | along)
            logging.info("%s %s: %s", item["kind"], item["metadata"]["name"], state_in(item))
