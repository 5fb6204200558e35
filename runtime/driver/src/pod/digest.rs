//! The digest by which a node recognises the containers of a specification after a restart.
//!
//! Containers carry it as a label. If it changes between two versions, an upgrade replaces them.

use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{PodSpec, Pull};
use crate::spec::{Limits, Restart};

/// The fields that the digests of 0.3 and earlier leave out while they have their defaults.
const LATER_FIELDS: [&str; 11] = [
    "sudo: Unstated, ulimits: Ulimits({}), ",
    ", stop_signal: None, restart: None",
    "share_processes: false, ",
    "stdin: false, ",
    "worker: false, ",
    "gpus: 0, ",
    "first_gpu: None, ",
    "image_check: false, ",
    "user_name: None, ",
    ", open_unready: false",
    ", seeds: []",
];

impl PodSpec {
    /// Returns a digest that changes with any part of the specification that needs new containers. A running pod can get other hosts.
    pub fn digest(&self) -> String {
        // The pod contains the digest of the bundle, and stays the same if it is moved.
        let Self {
            id,
            name,
            pod,
            bundle: _,
            is_foreign,
            pull,
            local_images,
            ports,
            limits,
            within,
            restart,
            node_name,
            reach: _,
            oci_runtime,
            place: _,
            options: _,
        } = self;
        let Limits { memory_bytes, cpu_millis, storage_bytes: _, wall } = limits;
        let restart = match restart {
            Restart::Never => "never",
            Restart::OnInterruption => "on-interruption",
            Restart::OnFailure => "on-failure",
            Restart::Always => "always",
        };
        // Within the domain, these depend on the workload's user, and only matter when its images are chosen.
        let images = if *is_foreign { json!([*pull == Pull::Always, local_images]) } else { json!([false, []]) };
        let mut fields = json!({
            "names": [id, name, node_name],
            "pod": pod,
            "images": images,
            "ports": ports,
            "limits": [memory_bytes, cpu_millis, self.storage_bytes(), wall],
            "within": within,
            "restart": restart,
            "runtime": oci_runtime,
        });
        // Otherwise the order would depend on the features of serde_json.
        fields.sort_all_objects();
        hex::encode(Sha256::digest(fields.to_string()))
    }

    /// Returns whether containers with a digest are those of this specification, also if an earlier version has created them.
    pub fn has_digest(&self, digest: &str) -> bool {
        digest == self.digest() || digest == self.legacy_digest(&[]) || digest == self.legacy_digest(&self.reach)
    }

    /// Returns the digest on containers of 0.3 and earlier, some of which included the hosts. It is that of the `Debug` text of their
    /// specification, whose shape this function repeats.
    fn legacy_digest(&self, hosts: &[String]) -> String {
        let Self { id, name, pod, bundle, pull, local_images, ports, within, restart, node_name, oci_runtime, .. } =
            self;
        let Limits { memory_bytes, cpu_millis, wall, .. } = self.limits;
        let storage_bytes = self.storage_bytes();
        let mut pod = pod.clone();
        for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
            *container = container.as_written();
        }
        let text = format!(
            "PodSpec {{ id: {id:?}, name: {name:?}, pod: {pod:?}, bundle: {bundle:?}, pull: {pull:?}, \
             local_images: {local_images:?}, ports: {ports:?}, limits: Limits {{ memory_bytes: {memory_bytes}, \
             cpu_millis: {cpu_millis}, storage_bytes: {storage_bytes}, wall: {wall:?} }}, within: {within:?}, \
             restart: {restart:?}, node_name: {node_name:?}, reach: {hosts:?}, oci_runtime: {oci_runtime:?}, \
             place: Place {{ machine: None, architecture: \"\", gpus: 0 }} }}"
        );
        hex::encode(Sha256::digest(LATER_FIELDS.iter().fold(text, |text, field| text.replace(field, ""))))
    }
}

#[cfg(test)]
mod tests {
    use rear_proto::pod::{Bundle, Container, Pod};

    use super::*;
    use crate::pod::{detailed_sample, sample, samples_with_ulimits};

    /// The labels that 0.3 and 0.4 give the same pod.
    const LABELS: [&str; 2] = [
        "03ff647d5469dd0af761579e6b9388c145cafa244d9cb5a5f4a9bf81fb6d11cc",
        "30ad632dc558a5e0cf28bb97aacbf20d4fb74416a915262c88df7698a22d4ac8",
    ];

    fn web() -> PodSpec {
        sample(Pod::single(Container { name: "web".to_owned(), image: "nginx".to_owned(), ..Container::default() }))
    }

    #[test]
    fn labels_of_all_versions_match_until_the_pod_changes() {
        let mut changed = web();
        changed.pod.containers[0].stdin = true;
        assert_eq!(web().digest(), LABELS[1]);
        for label in LABELS {
            assert!(web().has_digest(label), "{label}");
            assert!(!changed.has_digest(label), "{label}");
        }
    }

    #[test]
    fn digests_are_those_of_existing_containers() {
        let spec = detailed_sample();
        let mut bundled = PodSpec { bundle: Some(Bundle::new([7; 32], ["secret".into()]).into()), ..web() };
        bundled.pod.bundle = Some(kernel::Digest([1; 32]));
        bundled.pod.pull_secrets = vec![0];
        let found = [
            spec.digest(),
            spec.legacy_digest(&[]),
            spec.legacy_digest(&spec.reach),
            bundled.digest(),
            bundled.legacy_digest(&[]),
        ];
        let pinned = [
            "21b09c3fec466796d33384b919f5be96fe314715f3033289bfd0f1bbe74fb9ec",
            "fd9ec99d853e519d0003a82eaf15f6431186d2b1867c4a92f418207d035e0c42",
            "b4f64c8ed3667f62987ec51348a1b536e88af835529eb6425483f8f96510adfc",
            "234ab1539e65654e7f28a9aaee4526eff7008d71827acf490cd2068e72a555aa",
            "bf36e8eeb48e0a7860b4e2ec4c8702479c9308e2debf107a626aef6d3e105e74",
        ];
        assert_eq!(found, pinned);
    }

    #[test]
    fn fields_have_the_digests_of_their_stored_form() {
        let [typed, stored] = samples_with_ulimits().map(|spec| [spec.digest(), spec.legacy_digest(&[])]);
        assert_eq!(typed, stored);
    }

    #[test]
    fn pod_of_a_colleague_keeps_its_containers() {
        let restricted = PodSpec { pull: Pull::Always, local_images: vec!["shared".to_owned()], ..web() };
        assert_eq!(restricted.digest(), LABELS[1]);
    }

    #[test]
    fn pod_runs_on_when_its_provider_permits_other_hosts() {
        let with = PodSpec { reach: vec!["models.test".to_owned()], ..web() };
        assert!(LABELS.iter().all(|label| with.has_digest(label)));
        assert!(with.has_digest(&with.legacy_digest(&with.reach)));
    }
}
