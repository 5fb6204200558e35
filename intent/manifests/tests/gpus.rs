//! GPUs: their containers, their kinds and their price.

use rear_proto::gpu::{Description, Vendor};

use crate::sample::{converted, deployment, documents, notes, pod, refused};

fn limited(spec: &str, limits: &str) -> String {
    deployment(spec, &format!("resources: {{ limits: {{ cpu: 1, memory: 1Gi, {limits} }} }}"))
}

fn selecting(labels: &str) -> String {
    limited(&format!("nodeSelector: {{ {labels} }}"), "nvidia.com/gpu: 1")
}

fn with_rule(rule: &str) -> String {
    let terms = format!("{{ nodeSelectorTerms: [{{ matchExpressions: [{{ {rule} }}] }}] }}");
    let affinity =
        format!("affinity: {{ nodeAffinity: {{ requiredDuringSchedulingIgnoredDuringExecution: {terms} }} }}");
    limited(&affinity, "nvidia.com/gpu: 1")
}

fn with_metadata(text: &str, fields: &str) -> String {
    text.replace("metadata: { name: web }", &format!("metadata: {{ {fields} }}"))
}

fn annotated(text: &str, annotations: &str) -> String {
    with_metadata(text, &format!("name: web, annotations: {{ {annotations} }}"))
}

/// Checks the conditions besides those of `nvidia.com/gpu`.
#[track_caller]
fn check(text: &str, expected: &str) {
    let expected = format!("gpu-vendor not in (amd, intel), {expected}");
    assert_eq!(converted(text).intent.place.gpu, expected.trim_end_matches(", ").parse().unwrap());
}

#[test]
fn gpu_stays_with_its_container_behind_a_sidecar() {
    let text =
        limited("", "nvidia.com/gpu: 2").replace("containers:\n", "containers:\n        - { name: a, image: b }\n");
    assert_eq!(pod(&converted(&text), "web").divide_gpus(2), [0..0, 0..2]);
    let init = "initContainers: [{ name: a, image: b, resources: { limits: { nvidia.com/gpu: 1 } } }]";
    assert_eq!(pod(&converted(&limited(init, "nvidia.com/gpu: 0")), "web").divide_gpus(1), [0..1, 0..0]);
}

#[test]
fn pod_whose_first_container_has_all_gpus_needs_no_division() {
    let text =
        limited("initContainers: [{ name: a, image: b }]", "nvidia.com/gpu: 2") + "        - { name: c, image: d }\n";
    let application = converted(&text);
    assert!(!serde_json::to_string(pod(&application, "web")).unwrap().contains("gpus"));
    assert_eq!(pod(&application, "web").divide_gpus(2), [0..0, 0..2, 0..0]);
}

#[test]
fn note_says_that_containers_share_their_storage() {
    let alone = limited("", "ephemeral-storage: 1Gi");
    assert_eq!(notes(&converted(&alone)), "");
    assert!(notes(&converted(&(alone + "        - { name: c, image: d }\n"))).contains("ephemeral-storage"));
}

#[test]
fn resource_accepts_its_vendor_and_providers_that_state_none() {
    let accepts = |resource: &str, vendor: Option<Vendor>, model: Option<&str>| {
        let gpu = Description { vendor, model: model.map(str::to_owned), ..Description::default() };
        converted(&limited("", &format!("{resource}: 1"))).intent.place.gpu.0.iter().all(|filter| filter.holds(&gpu))
    };
    for (resource, own) in
        [("nvidia.com/gpu", Vendor::Nvidia), ("amd.com/gpu", Vendor::Amd), ("gpu.intel.com/xe", Vendor::Intel)]
    {
        Vendor::ALL.into_iter().for_each(|vendor| assert_eq!(accepts(resource, Some(vendor), None), vendor == own));
    }
    assert!(accepts("nvidia.com/gpu", None, Some("Tesla-T4")));
    assert!(accepts("amd.com/gpu", None, None));
    assert!(!accepts("amd.com/gpu", None, Some("Tesla-T4")));
}

#[test]
fn slices_and_turns_are_shares() {
    let filters = |resource: &str| converted(&limited("", &format!("{resource}: 1"))).intent.place.gpu;
    assert_eq!(filters("nvidia.com/mig-1g.5gb"), "gpu-vendor=nvidia, gpu-share=mig, gpu-memory>=5Gi".parse().unwrap());
    assert_eq!(filters("nvidia.com/gpu.shared"), "gpu-vendor=nvidia, gpu-share=time-sliced".parse().unwrap());
    assert!(refused(&limited("", "nvidia.com/gpu: 1, nvidia.com/gpumem: 3000")).contains("nvidia.com/mig-1g.5gb"));
    assert!(refused(&limited("", "nvidia.com/gpu: 500m")).contains("whole number"));
}

#[test]
fn labels_of_machines_are_conditions() {
    check(&selecting("nvidia.com/gpu.product: NVIDIA-L4"), "gpu-model=NVIDIA-L4");
    check(&selecting("nvidia.com/gpu.product: Tesla-T4-SHARED"), "gpu-model=Tesla-T4, gpu-share=time-sliced");
    check(&selecting("nvidia.com/gpu.product: A30-MIG-1g.6gb"), "gpu-model=A30, gpu-share=mig, gpu-memory>=6Gi");
    check(&selecting("cloud.google.com/gke-accelerator: nvidia-h100-mega-80gb"), "gpu-model=nvidia-h100-80gb");
    check(&selecting("nvidia.com/gpu.memory: '24576'"), "gpu-memory=24Gi");
    check(&selecting("nvidia.com/gpu.family: ampere"), "gpu-compute in 8.0..8.7");
    let capability = "nvidia.com/gpu.compute.major: '8', nvidia.com/gpu.compute.minor: '9'";
    check(&selecting(capability), "gpu-compute in 8..8.999, gpu-compute=8.9");
    check(&selecting("nvidia.com/gpu.present: 'true', nvidia.com/gpu.count: '8'"), "");
    check(&with_rule("key: nvidia.com/gpu.memory, operator: Gt, values: ['40959']"), "gpu-memory>=40Gi");
    check(&with_rule("key: nvidia.com/gpu.compute.major, operator: Gt, values: ['7']"), "gpu-compute>=8");
    check(&with_rule("key: nvidia.com/gpu.product, operator: In, values: [A100, H100]"), "gpu-model in (A100, H100)");
    check(&with_rule("key: nvidia.com/gpu.product, operator: NotIn, values: [K80]"), "gpu-model not in (K80)");
    check(&with_rule("key: nvidia.com/gpu.product, operator: Exists"), "");
}

#[test]
fn invalid_labels_are_refused_by_name() {
    assert!(refused(&selecting("nvidia.com/gpu.memory: 24Gi")).contains("gpu.memory: '24Gi' is not a whole number"));
    assert!(refused(&selecting("nvidia.com/gpu.family: volt")).contains("use one of kepler"));
    assert!(
        refused(&with_rule("key: nvidia.com/gpu.family, operator: In, values: [volta, hopper]"))
            .contains("consecutive")
    );
}

#[test]
fn rules_that_cannot_exclude_a_gpu_are_refused() {
    assert!(refused(&with_rule("key: nvidia.com/gpu.family, operator: NotIn, values: [kepler]")).contains("use In"));
    assert!(refused(&selecting("nvidia.com/gpu.compute.minor: '9'")).contains("gpu.compute.major"));
}

#[test]
fn labels_of_a_pod_without_a_gpu_are_left_out() {
    let application = converted(&deployment("nodeSelector: { nvidia.com/gpu.product: NVIDIA-L4 }", ""));
    assert!(application.intent.place.gpu.is_empty());
    assert!(notes(&application).contains("the pod doesn't request a GPU"));
    assert!(
        refused(&annotated(&deployment("", ""), "tombolo.io/selector: gpu-model=L4")).contains("nvidia.com/gpu: 1")
    );
}

#[test]
fn annotations_choose_the_kind_and_the_price() {
    let annotations = "tombolo.io/selector: gpu-memory>=24Gi, tombolo.io/max-gpu-price: 0.80EUR/h";
    let text = annotated(&limited("", "nvidia.com/gpu: 1"), annotations);
    check(&text, "gpu-memory>=24Gi");
    assert_eq!(converted(&text).intent.gpu_ceiling, Some("0.80EUR/h".parse().unwrap()));
}

#[test]
fn an_application_has_one_kind_of_gpu() {
    let beside = |one: &str, other: &str| documents(&[one, &with_metadata(other, "name: other")]);
    let l4 = selecting("nvidia.com/gpu.product: NVIDIA-L4");
    let any = limited("", "nvidia.com/gpu: 1");
    assert!(
        refused(&beside(&l4, &limited("", "amd.com/gpu: 1"))).contains("another container requests 'nvidia.com/gpu'")
    );
    assert!(
        refused(&beside(&l4, &selecting("nvidia.com/gpu.product: A100"))).contains("contradicts 'gpu-model=NVIDIA-L4'")
    );
    assert!(refused(&annotated(&any, "tombolo.io/selector: gpu-vendor=amd")).contains("contradicts"));
    assert!(
        notes(&converted(&beside(&l4, &any)))
            .contains("Deployment other: spec.template.spec: this pod's GPUs must also match")
    );
    converted(&beside(&l4, &selecting("cloud.google.com/gke-accelerator: nvidia-l4")));
}
