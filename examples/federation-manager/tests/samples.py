"""Objects of a partner, for the tests and for `.ci/federation-manager`."""

import uuid

FEDERATION = "c0ffee00-0000-4000-8000-000000000001"
PROVIDER = "example_provider"


def id_of(name):
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, name))


def item(kind, name, **spec):
    spec = {"relationType": "HOST", "federationContextId": FEDERATION, **spec}
    return {"apiVersion": "opg.ewbi.katalis.com/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def image(name, url, **changes):
    body = {
        "appProviderId": PROVIDER,
        "imageName": "Example_image",
        "imageVersionInfo": "1",
        "imageType": "DOCKER",
        "imgInsSetArch": "ISA_X86_64",
        "imgOSType": {"architecture": "x86_64", "distribution": "OTHER", "version": "OTHER", "license": "NOT_SPECIFIED"},
        "imageRepoLocation": {"repoURL": url},
    }
    return item("Image", name, imageId=id_of(name), imageBody=body | changes)


def interface(name, port, protocol="HTTP_HTTPS", visibility="VISIBILITY_EXTERNAL"):
    return {"interfaceId": name, "port": port, "protocol": protocol, "visibilityType": visibility}


def component(name, image_name, **changes):
    return {
        "componentName": name,
        "images": [id_of(image_name)],
        "numOfInstances": 1,
        "restartPolicy": "RESTART_POLICY_ALWAYS",
        "computeResourceProfile": {"numCPU": "100m", "memory": 32},
    } | changes


def artefact(name, *components, **changes):
    body = {
        "appProviderId": PROVIDER,
        "artefactName": "Example_artefact",
        "artefactVersionInfo": "1",
        "artefactVirtType": "CONTAINER_TYPE",
        "artefactDescriptorType": "COMPONENTSPEC",
        "componentSpec": list(components),
    }
    return item("Artefact", name, artefactId=id_of(name), artefactBody=body | changes)


def application(name, *parts, **spec):
    """Returns an application that has these parts, or else the artefact with its name."""
    info = {"appId": f"example_{name}", "appComponentSpecs": list(parts) or [{"artefactId": id_of(name)}]}
    return item("ApplicationOnboarding", name, appInfo=info, **spec)


def deployment(name, application_name, zone_id, **changes):
    spec = {
        "appId": f"example_{application_name}",
        "appInstanceId": f"instance_{name}",
        "appProviderId": PROVIDER,
        "zoneId": zone_id,
        "appDetails": {"appVersion": "1", "zoneInfo": {}},
    }
    return item("ApplicationDeployment", name, **spec | changes)
