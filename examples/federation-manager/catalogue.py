"""Converts a partner's images, artefacts and applications to workloads.

Only the fields named here reach an intent, each as a value of JSON. So a partner can't ask for mounts, hosts, services or local ports.
"""

import re
from typing import NamedTuple

ARCHITECTURES = {"ISA_X86_64": "amd64", "ISA_ARM_64": "arm64"}
RESTARTS = {"RESTART_POLICY_ALWAYS": "always", "RESTART_POLICY_NEVER": "never"}
PROTOCOLS = {"TCP": "tcp", "HTTP_HTTPS": "tcp", "UDP": "udp"}
# Tombolo's limit for one workload.
MAX_REPLICAS = 64
REGISTRY = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)+(:[0-9]+)?")
REFERENCE = re.compile(r"(?P<name>[a-z0-9][a-z0-9._-]*((:[0-9]+)?(/[a-z0-9._-]+)+)?)(?P<tag>:\w[\w.-]*)?(?P<digest>@.*)?", re.ASCII)
DIGEST = re.compile(r"@sha256:[0-9a-f]{64}")
# An artefact accepts any interfaceId, but the status of a deployment only these.
INTERFACE_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9_]{6,30}[A-Za-z0-9]")


class Unsupported(Exception):
    """Tombolo can't run an object; the text says why."""


class Missing(Exception):
    """An object needs another one, which may still arrive."""


class Interface(NamedTuple):
    """A port for clients."""

    id: str
    protocol: str


class Component(NamedTuple):
    workload: dict
    architecture: str
    # By the names of the workload's ports.
    interfaces: dict


def require(condition, reason):
    if not condition:
        raise Unsupported(reason)


def label(name):
    """Returns a name of the Federation Manager in the form of Tombolo's names."""
    return name.lower().replace("_", "-")


def literal(text):
    """Returns a text in which the provider replaces nothing: it reads $(NAME) as a variable."""
    return text.replace("$", "$$")


def reference_of(image):
    """Returns the reference with which a provider pulls an image, and its architecture."""
    body = image.get("imageBody")
    require(body, "the image has no imageBody")
    require(body["imageType"] == "DOCKER", f"Tombolo runs no virtual machines: use the imageType DOCKER, not {body['imageType']}")
    repository = body.get("imageRepoLocation", {})
    has_login = any(repository.get(field) for field in ("userName", "password", "token"))
    is_public = body.get("repoType", "PUBLICREPO") == "PUBLICREPO" and not has_login and not body.get("image")
    require(is_public, "images come only from public registries: use the repoType PUBLICREPO, without a login")

    text = re.sub(r"^(https|docker|oci)://", "", repository.get("repoURL", "")).rstrip("/")
    if not text or REGISTRY.fullmatch(text):
        text = f"{text}/{body['imageName'].lower()}".lstrip("/")
    wrong = "the repoURL, version and checksum name no image: use [REGISTRY/]NAME, a tag, and a SHA-256 digest or none"
    parts = REFERENCE.fullmatch(text)
    require(parts, wrong)
    checksum = body.get("checksum", "").removeprefix("sha256:")
    digest = f"@sha256:{checksum}" if checksum else parts["digest"] or ""
    tagged = parts["name"] + (parts["tag"] or f":{body['imageVersionInfo']}")
    require(REFERENCE.fullmatch(tagged) and "@" not in tagged and (not digest or DIGEST.fullmatch(digest)), wrong)
    require(not text.startswith("library.internal"), "the operator's library is no public registry: use another repoURL")
    return tagged + digest, ARCHITECTURES[body["imgInsSetArch"]]


def ports_of(component):
    """Returns the ports of a component's workload, and its interfaces for clients."""
    ports, interfaces = [], {}
    for it in component.get("exposedInterfaces", []):
        protocol = (it.get("protocol") or "TCP").upper()
        require(protocol in PROTOCOLS, f"the protocol {protocol!r} is unknown: use TCP, UDP or HTTP_HTTPS")
        if it.get("visibilityType") != "VISIBILITY_EXTERNAL":
            # The node opens each listed port to clients. With `all`, only the other components get through.
            require(protocol != "UDP", "internal interfaces can't have UDP: use TCP, or VISIBILITY_EXTERNAL")
            ports += [] if "all" in ports else ["all"]
            continue
        name = it.get("interfaceId", "")
        require(INTERFACE_ID.fullmatch(name), f"the interfaceId {name!r} is invalid: use 8 to 32 letters, digits and inner _")
        require(0 < it.get("port", 0) < 65536, f"the interface {name} has no port: use one from 1 to 65535")
        ports.append({"name": label(name), "port": it["port"], "protocol": PROTOCOLS[protocol]})
        interfaces[label(name)] = Interface(name, protocol)
    return ports, interfaces


def resources_of(profile):
    cores, memory = profile.get("numCPU", ""), profile.get("memory", 0)
    is_valid = re.fullmatch(r"[0-9]+(\.[0-9]{1,3}|m)?", cores) and float(cores.rstrip("m")) > 0 and memory > 0
    require(is_valid, "the computeResourceProfile needs a numCPU, such as 2, 0.5 or 500m, and a memory above 0")
    require(not profile.get("cpuExclusivity"), "workloads share their processors: leave out cpuExclusivity")
    return {"cpu": cores, "memory": f"{memory}Mi"}


def variables_of(component):
    variables = component.get("compEnvParams", [])
    for it in variables:
        require(it["envValueType"] == "USER_DEFINED", f"the platform defines no variables: make {it['envVarName']} USER_DEFINED")
    return {it["envVarName"]: literal(it.get("envVarValue", "")) for it in variables}


class Catalogue:
    """The specs of one partner's objects, by their ids. Its methods raise Unsupported or Missing."""

    def __init__(self, images, artefacts, applications):
        self.specs = {
            "image": {it["imageId"]: it for it in images},
            "artefact": {it["artefactId"]: it for it in artefacts},
            "application": {it["appInfo"]["appId"]: it for it in applications},
        }

    def find(self, kind, key):
        if key not in self.specs[kind]:
            raise Missing(f"the {kind} {key!r} does not exist")
        return self.specs[kind][key]

    def component(self, it):
        for field in ("persistentVolumes", "deploymentConfig"):
            require(field not in it, f"this orchestrator does not support {field}: leave it out of {it['componentName']}")
        require(len(it["images"]) == 1, f"a component has one image: split {it['componentName']}")
        require(0 < it["numOfInstances"] <= MAX_REPLICAS, f"the numOfInstances must be from 1 to {MAX_REPLICAS}")
        image, architecture = reference_of(self.find("image", it["images"][0]))
        ports, interfaces = ports_of(it)
        workload = {
            "name": label(it["componentName"]),
            "image": image,
            "replicas": it["numOfInstances"],
            "restart": RESTARTS[it["restartPolicy"]],
            "resources": resources_of(it["computeResourceProfile"]),
            "ports": ports,
            "env": variables_of(it),
        }
        for ours, theirs in (("command", "command"), ("args", "commandArgs")):
            if words := it.get("commandLineParams", {}).get(theirs):
                workload[ours] = [literal(word) for word in words]
        return Component(workload, architecture, interfaces)

    def components_of_artefact(self, artefact):
        body = artefact.get("artefactBody")
        require(body, "the artefact has no artefactBody")
        require(body["artefactVirtType"] == "CONTAINER_TYPE", "Tombolo runs no virtual machines: use CONTAINER_TYPE")
        descriptor = body["artefactDescriptorType"]
        require(descriptor == "COMPONENTSPEC", f"Tombolo runs no artefacts of the type {descriptor}: use COMPONENTSPEC")
        require(body["componentSpec"], "the artefact has no component: add one to componentSpec")
        return [self.component(it) for it in body["componentSpec"]]

    def components_of_application(self, application):
        components = {}
        for part in application["appInfo"].get("appComponentSpecs", []):
            found = self.components_of_artefact(self.find("artefact", part.get("artefactId")))
            # A part names one component of its artefact, or else stands for all.
            named = [it for it in found if it.workload["name"] == label(part.get("componentName", ""))]
            for it in named or found:
                name = it.workload["name"]
                require(name not in components, f"two components have the name {name}: rename one")
                components[name] = it
            if alias := part.get("serviceNameEW"):
                require(len(named or found) == 1, f"the serviceNameEW {alias} has several components: add a componentName")
                add_alias((named or found)[0].workload, alias.lower())
        require(components, "the application has no component: add one to appComponentSpecs")
        is_uniform = len({it.architecture for it in components.values()}) == 1
        require(is_uniform, "the images have different architectures: use one for the whole application")
        return list(components.values())


def add_alias(workload, alias):
    """Lets the other components reach all TCP ports of a workload under a name."""
    if "all" not in workload["ports"]:
        workload["ports"].append("all")
    if alias != workload["name"]:
        workload["aliases"] = [alias]
