"""Tests of the conversions. Run `python3 -m unittest` in the folder above."""

import unittest

import deployments
import zones
from catalogue import Catalogue, Interface, Missing, Unsupported, reference_of

from .samples import application, artefact, component, deployment, id_of, image, interface

ZONE = {"zone": "turin-edge", "owner": "operator", "limit": {"cpu": "1500m", "memory": "1Gi"}, "guaranteed": {"cpu": "0"}}
UID = id_of("deployment")


def plan(*components, app=None, zone=ZONE, **changes):
    images = [image("web", "ghcr.io/team/web"), image("arm", "ghcr.io/team/web", imgInsSetArch="ISA_ARM_64")]
    objects = (images, [artefact("shop", *components, **changes)], [app or application("shop")])
    order = deployment("first", "shop", "turin-edge")
    order["metadata"]["uid"] = UID
    return deployments.plan(order, Catalogue(*([it["spec"] for it in kind] for kind in objects)), zone)


def web(**changes):
    return component("Web_Server", "web", **changes)


def offer(cpu, memory, architecture="amd64"):
    return {"characteristics": {"cpu": cpu, "memory": memory, "storage": "20G", "architecture": architecture}}


class Images(unittest.TestCase):
    def test_the_url_is_a_registry_or_a_repository(self):
        digest = "ab" * 32
        for url, changes, expected in [
            ("", {}, "example_image:1"),
            ("https://quay.io/", {}, "quay.io/example_image:1"),
            ("registry.example.org:5000/team/web", {}, "registry.example.org:5000/team/web:1"),
            ("nginx:1.27", {}, "nginx:1.27"),
            ("team/web", {"checksum": digest}, f"team/web:1@sha256:{digest}"),
            (f"team/web@sha256:{digest}", {}, f"team/web:1@sha256:{digest}"),
        ]:
            self.assertEqual(reference_of(image("it", url, **changes)["spec"]), (expected, "amd64"))

    def test_machines_logins_files_and_the_library_are_refused(self):
        for url, changes, reason in [
            ("team/web", {"imageType": "QCOW2"}, "virtual machines"),
            ("team/web", {"repoType": "UPLOAD"}, "public registries"),
            ("", {"imageRepoLocation": {"repoURL": "team/web", "password": "secret"}}, "without a login"),
            ("library.internal/models", {}, "library"),
            ("LIBRARY.internal/models", {}, "name no image"),
            ("/srv/image.tar", {}, "name no image"),
            ("file:///srv/image.tar", {}, "name no image"),
            ("team/web", {"imageVersionInfo": "1\nmounts: {}"}, "name no image"),
            ("team/web", {"checksum": "d41d8cd9"}, "name no image"),
        ]:
            with self.subTest(url=url, changes=changes), self.assertRaisesRegex(Unsupported, reason):
                reference_of(image("it", url, **changes)["spec"])


class Plans(unittest.TestCase):
    def test_a_component_becomes_a_workload_in_the_zone(self):
        it = plan(
            web(
                numOfInstances=3,
                commandLineParams={"command": ["serve"], "commandArgs": ["$(HOME)", "a: b"]},
                compEnvParams=[{"envVarName": "GREETING", "envValueType": "USER_DEFINED", "envVarValue": "good_morning"}],
                exposedInterfaces=[interface("Web_Port", 80), interface("game_port", 80, "UDP")],
                mounts={"/models": "library.internal/models:1"},
            )
        )
        workload = {
            "name": "web-server",
            "image": "ghcr.io/team/web:1",
            "replicas": 3,
            "restart": "always",
            "resources": {"cpu": "100m", "memory": "32Mi"},
            "ports": [{"name": "web-port", "port": 80, "protocol": "tcp"}, {"name": "game-port", "port": 80, "protocol": "udp"}],
            "env": {"GREETING": "good_morning"},
            "command": ["serve"],
            "args": ["$$(HOME)", "a: b"],
        }
        where = {"domains": ["operator"], "tags": ["turin-edge"], "architecture": "amd64"}
        self.assertEqual(it.intent["spec"], {"workloads": [workload], "where": where})
        self.assertEqual(it.interfaces["web-server", "web-port"], Interface("Web_Port", "HTTP_HTTPS"))
        self.assertRegex(it.intent["metadata"]["name"], deployments.OWN_NAME)

    def test_only_external_interfaces_get_an_address(self):
        it = plan(web(exposedInterfaces=[interface("database", 5432, "TCP", "VISIBILITY_INTERNAL"), {"port": 9000}]))
        self.assertEqual((it.intent["spec"]["workloads"][0]["ports"], it.interfaces), (["all"], {}))

    def test_a_part_of_an_application_chooses_a_component_and_names_it(self):
        part = {"artefactId": id_of("shop"), "componentName": "Web_Server", "serviceNameEW": "Front"}
        [workload] = plan(web(), component("unused_one", "web"), app=application("shop", part)).intent["spec"]["workloads"]
        self.assertEqual((workload["name"], workload["aliases"], workload["ports"]), ("web-server", ["front"], ["all"]))

    def test_unsupported_wishes_are_refused_with_their_reason(self):
        forbidden = application("shop", zoneSettings=[{"zoneId": ["turin-edge"], "forbid": True}])
        elsewhere = application("shop")
        elsewhere["spec"]["appInfo"]["appDeploymentZones"] = [{"zoneId": "milan-edge"}]
        for components, changes, reason in [
            ([web()], {"artefactDescriptorType": "HELM"}, "HELM"),
            ([web()], {"artefactVirtType": "VM_TYPE"}, "virtual machines"),
            ([web()], {"app": forbidden}, "excludes the zone"),
            ([web()], {"app": elsewhere}, "excludes the zone"),
            ([], {}, "no component"),
            ([web(), component("web_server", "web")], {}, "two components"),
            ([web(), component("other_one", "arm")], {}, "architectures"),
            ([web(persistentVolumes=[{"volumeMountPath": "/data"}])], {}, "persistentVolumes"),
            ([web(deploymentConfig={"configType": "DOCKER_COMPOSE", "contents": ""})], {}, "deploymentConfig"),
            ([web(numOfInstances=65)], {}, "from 1 to 64"),
            ([web(computeResourceProfile={"numCPU": "0m", "memory": 32})], {}, "numCPU"),
            ([web(computeResourceProfile={})], {}, "numCPU"),
            ([web(compEnvParams=[{"envVarName": "OWN_ADDRESS", "envValueType": "PLATFORM_DEFINED_IP"}])], {}, "OWN_ADDRESS"),
            ([web(exposedInterfaces=[interface("http", 80)])], {}, "interfaceId"),
            ([web(exposedInterfaces=[interface("web_port", 0)])], {}, "no port"),
            ([web(exposedInterfaces=[interface("name_port", 53, "UDP", "VISIBILITY_INTERNAL")])], {}, "UDP"),
        ]:
            with self.subTest(reason), self.assertRaisesRegex(Unsupported, reason):
                plan(*components, **changes)

    def test_a_deployment_waits_for_its_image_and_its_zone(self):
        self.assertRaisesRegex(Missing, "image", plan, component("Web_Server", "later"))
        self.assertRaisesRegex(Missing, "zone", plan, web(), zone=None)


class States(unittest.TestCase):
    def test_trouble_is_a_failure_with_its_reason(self):
        for state, expected in [("waiting", "PENDING"), ("restarting", "FAILED"), ("silent", "FAILED"), ("failed", "FAILED")]:
            self.assertEqual(deployments.state_of({"state": state, "problem": "why", "restarts": 0}), (expected, "why"))
        self.assertEqual(deployments.state_of({"state": "starting", "restarts": 1})[0], "FAILED")
        self.assertEqual(deployments.state_of({"state": "running"}), ("READY", None))

    def test_an_access_point_has_the_field_of_its_address(self):
        for address, host in [
            ("192.0.2.1", {"ipv4Addresses": ["192.0.2.1"]}),
            ("2001:db8::1", {"ipv6Addresses": ["2001:db8::1"]}),
            ("edge.example.org", {"fqdn": "edge.example.org"}),
        ]:
            point = deployments.access_point(Interface("Web_Port", "TCP"), address, 4000)
            self.assertEqual(point, {"interfaceId": "Web_Port", "accessPoints": {"port": 4000, **host}})


class Zones(unittest.TestCase):
    def test_the_quota_limits_the_flavours(self):
        status = zones.status(ZONE, [offer("8", "16Gi"), offer("4", "8Gi"), offer("500m", "512Mi"), offer("1", "1Gi", "riscv64")], {})
        self.assertEqual([it["flavourId"] for it in status["flavoursSupported"]], ["amd64-1cpu-1024mb-18gb", "amd64-1cpu-512mb-18gb"])
        self.assertEqual(status["computeResourceQuotaLimits"], [{"cpuArchType": "ISA_X86_64", "numCPU": "1500m", "memory": 1024}])
        self.assertIsNone(status["reservedComputeResources"])

    def test_without_a_limit_the_quota_is_the_sum_of_the_offers(self):
        status = zones.status(ZONE | {"limit": {}, "guaranteed": {"cpu": "1"}}, [offer("2", "1Gi", "arm64")] * 2, {})
        self.assertEqual(status["computeResourceQuotaLimits"], [{"cpuArchType": "ISA_ARM_64", "numCPU": "4000m", "memory": 2048}])
        self.assertEqual(status["reservedComputeResources"], [{"cpuArchType": "ISA_ARM_64", "numCPU": "1000m", "memory": 0}])

    def test_a_full_zone_stays_available_but_a_withdrawn_one_does_not(self):
        before = zones.status(ZONE, [offer("2", "1Gi")], {})
        self.assertEqual(zones.status(ZONE, [], before), {"state": "AVAILABLE"})
        self.assertEqual(zones.status(ZONE, [], {})["state"], "NOT_AVAILABLE")
        self.assertEqual(zones.status(None, [], before)["state"], "NOT_AVAILABLE")
