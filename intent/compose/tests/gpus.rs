//! The ways to ask for GPUs.

use crate::sample::{sample, web};

#[test]
fn every_usual_form_becomes_a_request() {
    let reserved = |keys| format!("deploy: {{ resources: {{ reservations: {{ {keys} }} }} }}");
    let nvidia = &*web("gpus: [{ driver: nvidia }]").runs().0.intent.place.gpu.to_string();
    let amd = "gpu-vendor=amd";
    for (keys, count, filter) in [
        ("runtime: nvidia, ipc: host", 1, nvidia),
        ("runtime: nvidia, environment: ['NVIDIA_VISIBLE_DEVICES=0,2'], devices: [/dev/dri]", 2, nvidia),
        ("runtime: nvidia, environment: [NVIDIA_VISIBLE_DEVICES=void]", 0, ""),
        ("runtime: nvidia, gpus: [{ count: 3 }]", 3, ""),
        ("runtime: runc", 0, ""),
        ("devices: [nvidia.com/gpu=all]", 1, nvidia),
        ("devices: ['nvidia.com/gpu=0:0', 'nvidia.com/gpu=0:1']", 2, nvidia),
        (
            "devices: ['/dev/nvidia0:/dev/nvidia0', { source: /dev/nvidia1 }, /dev/nvidiactl, /dev/nvidia-uvm]",
            2,
            nvidia,
        ),
        ("devices: [/dev/dri/card0, /dev/dri/renderD128]", 1, ""),
        ("devices: [/dev/kfd, /dev/dri/], group_add: [video]", 1, amd),
        ("runtime: amd", 1, amd),
        ("gpus: [{ driver: amd }]", 1, amd),
        (&reserved("devices: [{ driver: cdi, device_ids: [amd.com/gpu=0] }]"), 1, amd),
        (&reserved("devices: [{ driver: nvidia, count: 2, capabilities: [compute] }]"), 2, nvidia),
        (&reserved("generic_resources: [{ discrete_resource_spec: { kind: NVIDIA-GPU, value: 2 } }]"), 2, ""),
    ] {
        let app = web(keys).runs();
        let found = (app.component("web").workload.resources.gpu.to_units(), &*app.0.intent.place.gpu.to_string());
        assert_eq!(found, (count, filter), "{keys}");
    }
}

#[test]
fn services_share_the_cards_that_docker_would_give_to_both() {
    let with = |gpus: &[&str]| {
        let services = gpus.iter().zip('a'..).map(|(gpus, name)| format!("{name}: {{ image: a, gpus: {gpus} }}"));
        sample(&format!("services: {{ {} }}", services.collect::<Vec<_>>().join(", ")))
    };
    let [first, second] = ["[{ device_ids: ['0'] }]", "[{ device_ids: ['1'] }]"];
    assert_eq!(with(&[first, second]).runs().0.intent.workloads.len(), 2);

    let app = with(&[second, "[{ count: 2 }]", "[{ count: 1 }]"]).runs();
    assert_eq!(app.component("a").workload.resources.gpu.to_units(), 2);
    assert_eq!(app.pod("a").divide_gpus(2), [1..2, 0..2, 0..1]);

    let mut component = with(&["all", first]).runs().component("a").clone();
    component.give_all_gpus(4);
    assert_eq!(component.pod().unwrap().divide_gpus(4), [0..4, 0..1]);

    with(&["[{ count: 3 }]", "[{ device_ids: ['0', '2'] }]"]).is_refused(&["consecutive"]);
}

#[test]
fn settings_that_cannot_apply_are_reported() {
    web("ipc: host").runs().has_note("its own /dev/shm");
    web("environment: [NVIDIA_VISIBLE_DEVICES=all]").runs().has_note("doesn't request a GPU");
    web("devices: [/dev/kfd, /dev/snd], ipc: 'container:x'").is_refused(&["devices[1]", "ipc"]);
    web("gpus: [{ driver: habana }]").is_refused(&["GPUs of this vendor"]);
    web("gpus: all").runs().has_note("all GPUs of the largest suitable machine");
    sample("services: { a: { image: a, ipc: host }, b: { image: a, ipc: host } }")
        .is_refused(&["b: ipc: services cannot"]);
    web("gpus: all, cap_add: [SYS_PTRACE]").is_refused(&["SYS_PTRACE"]);
    sample("services: { a: { image: a, runtime: amd }, b: { image: a, runtime: nvidia } }").is_refused(&["vendors"]);
}

#[test]
fn own_conditions_on_gpus_keep_the_vendor() {
    let app =
        sample("x-tombolo: { where: { gpu: [gpu-memory>=8Gi] } }\nservices: { a: { image: a, runtime: amd } }").runs();
    assert!(app.0.intent.place.gpu.to_string().contains("gpu-vendor=amd"));
}
