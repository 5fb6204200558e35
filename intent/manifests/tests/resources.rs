//! Resources of workloads and containers.

use kernel::{Quantity, Resources};

use crate::sample::{component, converted, deployment, notes, refused, web};

fn resources(text: &str) -> Resources {
    component(&converted(text), "web").workload.resources
}

fn of(cpu: &str, memory: &str) -> Resources {
    Resources { cpu: cpu.parse().unwrap(), memory: memory.parse().unwrap(), ..Resources::default() }
}

#[test]
fn limits_count_before_requests() {
    let text = deployment("", "resources: { requests: { cpu: 1, memory: 1Gi }, limits: { cpu: 2, memory: 2Gi } }");
    assert_eq!(resources(&text), of("2", "2Gi"));
    assert_eq!(
        (web(&converted(&text)).cpu, web(&converted(&text)).memory),
        (Quantity::units(2), "2Gi".parse().unwrap())
    );
    assert_eq!(notes(&converted(&text)), "");
}

#[test]
fn containers_without_limits_get_their_request_and_at_least_the_default() {
    let requests = |amounts: &str| deployment("", &format!("resources: {{ requests: {{ {amounts} }} }}"));
    assert_eq!(resources(&requests("cpu: 1, memory: 1Gi")), of("1", "1Gi"));
    assert_eq!(resources(&requests("cpu: 1m, memory: 16Mi")), of("250m", "256Mi"), "it could use more in Kubernetes");
    let application = converted(&deployment("", ""));
    assert_eq!(component(&application, "web").workload.resources, of("250m", "256Mi"));
    assert!(web(&application).cpu.is_zero(), "a container has a limit only if the manifest has one");
    assert!(notes(&application).contains("at least 250m cpu and 256Mi memory"));
}

#[test]
fn request_is_the_limit_beside_other_containers() {
    let text = deployment(
        "initContainers: [{ name: a, image: b, restartPolicy: Always }]",
        "resources: { requests: { memory: 1Gi } }",
    );
    let application = converted(&text);
    assert_eq!((web(&application).memory, web(&application).cpu), ("1Gi".parse().unwrap(), Quantity::ZERO));
    assert_eq!(resources(&text), of("500m", "1280Mi"));
}

#[test]
fn containers_add_up_and_init_containers_count_by_their_maximum() {
    let limits = |cpu: &str| format!("resources: {{ limits: {{ cpu: {cpu}, memory: 100Mi }} }}");
    let init = |first: &str, policy: &str| {
        format!(
            "initContainers:\n  - {{ name: a, image: b, {policy} {} }}\n  - {{ name: c, image: d, {} }}",
            limits(first),
            limits("3")
        )
    };
    assert_eq!(resources(&deployment(&init("1", ""), &limits("2"))), of("3", "100Mi"));
    let sidecar = deployment(&init("1", "restartPolicy: Always,"), &limits("2"));
    assert_eq!(resources(&sidecar), of("4", "200Mi"), "the second init container runs beside the sidecar");
}

#[test]
fn accelerators_and_storage_are_counted() {
    let text = deployment(
        "volumes:
  - { name: a, emptyDir: { sizeLimit: 1Gi } }
  - { name: b, emptyDir: { medium: Memory, sizeLimit: 10Mi } }",
        "volumeMounts: [{ name: a, mountPath: /a }, { name: b, mountPath: /b }]
resources: { limits: { cpu: 1, memory: 90Mi, ephemeral-storage: 1Gi, nvidia.com/gpu: 2 } }",
    );
    let expected = Resources { gpu: Quantity::units(2), storage: "2Gi".parse().unwrap(), ..of("1", "100Mi") };
    assert_eq!(resources(&text), expected);
}

#[test]
fn amounts_are_read_as_clusters_print_them() {
    // A cluster prints 0.18Gi like this.
    let text = deployment("", "resources: { limits: { cpu: 180m, memory: 193273528320m } }");
    assert_eq!(resources(&text), of("180m", "193273529"));
}

#[test]
fn invalid_amounts_are_refused_by_name() {
    let limit = |limit: &str| refused(&deployment("", &format!("resources: {{ limits: {{ {limit} }} }}")));
    assert!(limit("google.com/tpu: 4").contains("limits.google.com/tpu: this resource is not available"));
    for slip in ["512m", "512"] {
        assert!(limit(&format!("memory: {slip}")).contains("did you mean Mi?"));
    }
    assert!(limit("cpu: lots").contains("'lots' is not a quantity"));
}
