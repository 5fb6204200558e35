//! Surveys of made-up machines.
#![allow(clippy::unwrap_used)]

use std::{fs, process::Command};

use rear_proto::gpu::{Fault, GpuUsage, Share};
use tempfile::TempDir;

use super::*;

/// Two cards, under all names that NVIDIA's tool gives them.
const TWO_CARDS: &str = r#"
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
  - { name: "0", containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/dri/card1 }] } }
  - { name: "1", containerEdits: { deviceNodes: [{ path: /dev/nvidia1 }] } }
  - { name: GPU-a, containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/dri/card1 }] } }
  - { name: GPU-b, containerEdits: { deviceNodes: [{ path: /dev/nvidia1 }] } }
  - { name: all, containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/nvidia1 }] } }
containerEdits: { deviceNodes: [{ path: /dev/nvidiactl }] }
"#;
const FACTS: &str =
    "echo GPU-a, NVIDIA L4, 23034, 580.65.06, 8.9, [N/A]; echo GPU-b, NVIDIA L4, 23034, 580.65.06, 8.9, [N/A]";

struct Machine(TempDir);

impl Machine {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn with(self, path: &str, text: &str) -> Self {
        let path = self.0.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        self
    }

    /// Adds an `nvidia-smi` with these arms of a `case` on its arguments.
    fn with_smi(self, arms: &str) -> Self {
        let machine = self.with("script", &format!("#!/bin/sh\nset -f\ncase \"$*\" in {arms} esac\n"));
        // A file that this process has open for writing can't run, and the children of other tests inherit it.
        assert!(
            Command::new("install").args(["script", "nvidia-smi"]).current_dir(&machine.0).status().unwrap().success()
        );
        machine
    }

    fn with_driver(self) -> Self {
        let card =
            |uuid, minor| format!("Model: \t\t NVIDIA L4\nIRQ: 11\nGPU UUID: \t {uuid}\nDevice Minor: \t {minor}\n");
        self.with("proc/driver/nvidia/gpus/0000:06:00.0/information", &card("GPU-a", 0))
            .with("proc/driver/nvidia/gpus/0000:07:00.0/information", &card("GPU-b", 1))
            .with(
                "proc/driver/nvidia/version",
                "NVRM version: NVIDIA UNIX x86_64 Kernel Module  580.65.06  Sun Jul 27\n",
            )
    }

    fn sources(&self) -> Sources {
        let root = self.0.path();
        Sources { cdi: vec![root.join("cdi")], root: root.to_owned(), nvidia_smi: root.join("nvidia-smi") }
    }

    async fn survey(&self) -> Survey {
        self.sources().survey().await
    }

    async fn faults(&self) -> Vec<Option<Fault>> {
        self.survey().await.devices.iter().map(|device| device.fault).collect()
    }
}

fn lines(survey: &Survey) -> Vec<String> {
    survey.devices.iter().map(|device| format!("{}: {}", device.name, device.description.counted(1))).collect()
}

#[tokio::test]
async fn machine_without_cards_has_no_problem() {
    assert_eq!(Machine::new().survey().await, Survey::default());
}

#[tokio::test]
async fn processes_are_found_on_cards_with_any_name() {
    let processes = "echo GPU-b, 41, 900; echo GPU-a, 42, [N/A]";
    let arms =
        format!("*uuid,name*) {FACTS};; *uuid,index*) echo GPU-a, 0; echo GPU-b, 1;; *compute-apps*) {processes};;");
    let numbered: Vec<_> = TWO_CARDS.lines().filter(|line| !line.contains("GPU-")).collect();
    for (file, name) in [(TWO_CARDS, "GPU-b"), (&numbered.join("\n"), "1")] {
        let machine = Machine::new().with("cdi/nvidia.yaml", file).with_smi(&arms);
        let found = machine.sources().processes(&machine.survey().await.devices).await;
        assert_eq!(found, [Process { device: format!("nvidia.com/gpu={name}"), id: 41, memory: 900 << 20 }]);
    }
}

#[tokio::test]
async fn each_card_is_found_once_by_its_uuid() {
    let state = "echo GPU-b, 0, 1, 30, Not Active, 0; echo GPU-a, 87, 2048, 64, Not Active, [N/A]";
    let machine =
        Machine::new().with("cdi/nvidia.yaml", TWO_CARDS).with_smi(&format!("*name*) {FACTS};; *) {state};;"));
    let survey = machine.survey().await;
    assert_eq!(
        lines(&survey),
        ["nvidia.com/gpu=GPU-a: 1 × NVIDIA L4, 22.5 GiB", "nvidia.com/gpu=GPU-b: 1 × NVIDIA L4, 22.5 GiB"]
    );
    let Device { aliases, description, usage, fault, .. } = &survey.devices[0];
    assert_eq!(aliases, &["nvidia.com/gpu=0"]);
    assert_eq!((&description.driver, &description.compute), (&"580.65.06".parse().ok(), &"8.9".parse().ok()));
    assert_eq!(
        (*usage, *fault),
        (GpuUsage { busy_percent: Some(87), memory_used: Some(2 << 30), celsius: Some(64) }, None)
    );
}

#[tokio::test]
async fn memory_errors_and_heat_are_faults() {
    let state = "echo GPU-a, 0, 0, 40, Not Active, 2; echo GPU-b, 99, 0, 95, Active, 0";
    let machine =
        Machine::new().with("cdi/nvidia.yaml", TWO_CARDS).with_smi(&format!("*name*) {FACTS};; *) {state};;"));
    assert_eq!(machine.faults().await, [Some(Fault::MemoryErrors), Some(Fault::Overheated)]);
}

#[tokio::test]
async fn card_that_fell_off_the_bus_leaves_the_other_in_use() {
    for code in [15, 255] {
        let arms = format!(
            "*name*=GPU-b) echo GPU-b, NVIDIA L4, 23034, 580.65.06, 8.9, [N/A];; *) echo Unknown Error; exit {code};;"
        );
        let machine = Machine::new().with("cdi/nvidia.yaml", TWO_CARDS).with_driver().with_smi(&arms);
        assert_eq!(machine.faults().await, [Some(Fault::Gone), None]);
    }
}

#[tokio::test]
async fn files_of_the_driver_describe_cards_that_the_program_cannot_open() {
    let machine = Machine::new().with("cdi/nvidia.yaml", TWO_CARDS).with_smi("*) echo no driver; exit 9;;");
    assert_eq!(machine.faults().await, [Some(Fault::Gone); 2]);
    let machine = machine.with_driver();
    let mut survey = machine.survey().await;
    assert_eq!((&lines(&survey)[0][..], survey.devices[0].fault), ("nvidia.com/gpu=GPU-a: 1 × NVIDIA L4", None));
    survey.remember(&machine.with_smi(&format!("*name*) {FACTS};;")).survey().await.devices);
    assert_eq!(lines(&survey)[0], "nvidia.com/gpu=GPU-a: 1 × NVIDIA L4, 22.5 GiB");
    assert_eq!(survey.devices[0].fault, Some(Fault::Unchecked), "the program has answered before");
}

#[tokio::test]
async fn slices_replace_their_card() {
    let file = r"
kind: nvidia.com/gpu
devices:
  - { name: GPU-a, containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }] } }
  - { name: '0:0', containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/nvidia-caps/nvidia-cap12 }] } }
  - { name: MIG-x, containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/nvidia-caps/nvidia-cap12 }] } }
  - { name: '0:1', containerEdits: { deviceNodes: [{ path: /dev/nvidia0 }, { path: /dev/nvidia-caps/nvidia-cap21 }] } }
";
    let arms = "-L) echo 'GPU 0: NVIDIA A100-SXM4-40GB (UUID: GPU-a)
  MIG 3g.20gb     Device  0: (UUID: MIG-x)
  MIG 1g.5gb      Device  1: (UUID: MIG-y)';; *name*) echo GPU-a, NVIDIA A100-SXM4-40GB, 40960, 580.65.06, 8.0, Enabled;;";
    let machine = Machine::new().with("cdi/nvidia.yaml", file).with_driver();
    assert_eq!(machine.faults().await, [Some(Fault::Unchecked); 2]);
    let survey = machine.with_smi(arms).survey().await;
    let expected = [
        "nvidia.com/gpu=MIG-x: 1 × NVIDIA A100-SXM4-40GB MIG 3g.20gb, 20 GiB",
        "nvidia.com/gpu=0:1: 1 × NVIDIA A100-SXM4-40GB MIG 1g.5gb, 5 GiB",
    ];
    assert_eq!(lines(&survey), expected);
    assert!(survey.devices.iter().all(|device| device.description.share == Share::Mig && device.fault.is_none()));
}

#[tokio::test]
async fn only_visible_cards_and_slices_are_found_without_cdi_files() {
    let arms = "-L) echo 'GPU 0: NVIDIA A100 (UUID: GPU-a)
  MIG 3g.20gb     Device  0: (UUID: MIG-x)
  MIG 1g.5gb      Device  1: (UUID: MIG-y)
GPU 1: NVIDIA A100 (UUID: GPU-b)';;
*name*) echo GPU-a, NVIDIA A100, 40960, 580.65.06, 8.0, Enabled; echo GPU-b, NVIDIA A100, 40960, 580.65.06, 8.0, Disabled;;";
    let machine = Machine::new().with_smi(arms);
    let large = "MIG-x: 1 × NVIDIA A100 MIG 3g.20gb, 20 GiB";
    let small = "MIG-y: 1 × NVIDIA A100 MIG 1g.5gb, 5 GiB";
    let whole = "GPU-b: 1 × NVIDIA A100, 40 GiB";
    let cases = [
        (None, vec![large, small, whole]),
        (Some("MIG-y"), vec![small]),
        (Some("0"), vec![large, small]),
        (Some("1,MIG-x"), vec![large, whole]),
        (Some(""), vec![]),
    ];
    for (visible, expected) in cases {
        let devices = machine.sources().cards(visible).await;
        assert_eq!(lines(&Survey { devices, problems: Vec::new() }), expected, "{visible:?}");
    }
}

#[tokio::test]
async fn cards_of_amd_and_intel_are_described_by_sysfs() {
    let file = |vendor: &str, number: u32| {
        let nodes = format!(r#"{{"deviceNodes": [{{"path": "/dev/dri/renderD{number}"}}]}}"#);
        format!(r#"{{"kind": "{vendor}.com/gpu", "devices": [{{"name": "0", "containerEdits": {nodes}}}]}}"#)
    };
    let machine = Machine::new()
        .with("sys/class/drm/renderD128/device/vendor", "0x1002\n")
        .with("sys/class/drm/renderD128/device/product_name", "AMD Instinct MI210\n")
        .with("sys/class/drm/renderD128/device/mem_info_vram_total", "68702699520\n")
        .with("sys/class/drm/renderD128/device/hwmon/hwmon3/temp1_input", "41000\n")
        .with("sys/class/drm/renderD129/device/vendor", "0x8086\n")
        .with("sys/class/drm/renderD129/device/device", "0x56a0\n");
    assert_eq!(machine.survey().await.problems, [Problem::NoCdiFile(Vendor::Amd), Problem::NoCdiFile(Vendor::Intel)]);
    let survey =
        machine.with("cdi/amd.json", &file("amd", 128)).with("cdi/intel.json", &file("intel", 129)).survey().await;
    assert_eq!(
        lines(&survey),
        ["amd.com/gpu=0: 1 × AMD Instinct MI210, 64 GiB", "intel.com/gpu=0: 1 × Intel GPU 0x56a0"]
    );
    assert_eq!((survey.devices[0].usage.celsius, survey.problems), (Some(41), Vec::new()));
}

#[tokio::test]
async fn a_gpu_in_amds_processor_has_the_machines_memory_and_lists_its_processes() {
    let cdi = "{ kind: amd.com/gpu, devices: [{ name: '0', containerEdits: { deviceNodes: [{ path: /dev/dri/renderD128 }] } }] }";
    let machine = Machine::new()
        .with("cdi/amd.yaml", cdi)
        .with("sys/class/drm/renderD128/device/vendor", "0x1002")
        .with("sys/class/drm/renderD128/device/device", "0x1586")
        .with("sys/class/drm/renderD128/device/mem_info_vram_total", "1073741824")
        .with("sys/class/drm/renderD128/device/mem_info_gtt_total", "17179869184")
        .with("sys/class/kfd/kfd/proc/77/vram_51826", "4096");
    let survey = machine.survey().await;
    assert_eq!(lines(&survey), ["amd.com/gpu=0: 1 × AMD GPU 0x1586, 16 GiB"]);
    let process = crate::Process { device: "amd.com/gpu=0".to_owned(), id: 77, memory: 4096 };
    assert_eq!(crate::drm::processes(machine.0.path(), &survey.devices), [process]);

    let card = machine.with("sys/class/drm/renderD128/device/mem_info_vram_vendor", "samsung").survey().await;
    assert_eq!(lines(&card), ["amd.com/gpu=0: 1 × AMD GPU 0x1586, 1 GiB"]);
}

#[tokio::test]
async fn graphics_of_a_processor_need_no_cdi_file() {
    let machine = Machine::new()
        .with("sys/class/drm/renderD128/device/vendor", "0x8086\n")
        .with("sys/class/drm/renderD128/device/uevent", "DRIVER=i915\nPCI_SLOT_NAME=0000:00:02.0\n");
    assert_eq!(machine.survey().await, Survey::default());
}

#[tokio::test]
async fn broken_file_is_named_and_other_kinds_of_device_are_left_alone() {
    let other = "kind: example.org/fpga\ndevices: [{ name: one }]";
    let survey =
        Machine::new().with_driver().with("cdi/nvidia.yaml", "kind: [").with("cdi/fpga.yaml", other).survey().await;
    assert!(survey.devices.is_empty());
    assert!(
        matches!(&survey.problems[..], [Problem::UnreadableFile { path, .. }, Problem::NoCdiFile(Vendor::Nvidia)] if path.ends_with("nvidia.yaml"))
    );
}

#[tokio::test]
async fn gpus_of_wsl_jetson_and_gb10_are_found_with_their_memory() {
    for (names, row, expected) in [
        ("all", "GPU-a, RTX 4090, 24576", "all: 1 × RTX 4090, 24 GiB"),
        ("0 all", "12-ab, Orin, [N/A]", "0: 1 × Orin, 120 GiB"),
        ("0 12-ab all", "12-ab, Orin, [N/A]", "12-ab: 1 × Orin, 120 GiB"),
        ("0 GPU-a all", "GPU-a, GB10, [Not Supported]", "GPU-a: 1 × GB10, 120 GiB"),
        ("GPU-a", "GPU-a, L4, [Insufficient Permissions]", "GPU-a: 1 × L4"),
    ] {
        let devices = Vec::from_iter(names.split(' ').map(|name| format!("{{name: '{name}'}}"))).join(", ");
        let machine = Machine::new()
            .with("cdi/nvidia.yaml", &format!("{{kind: nvidia.com/gpu, devices: [{devices}]}}"))
            .with("proc/meminfo", "MemTotal:  125513944 kB\n")
            .with_smi(&format!("*name*) echo {row}, 580.1, 8.7, [N/A];;"));
        assert_eq!(lines(&machine.survey().await), [format!("nvidia.com/gpu={expected}")]);
        assert_eq!(machine.faults().await, [None]);
    }
}

#[tokio::test]
async fn missing_or_empty_cdi_file_is_reported() {
    for file in ["usr/lib/wsl/lib/nvidia-smi", "etc/nv_tegra_release"] {
        assert_eq!(Machine::new().with(file, "").survey().await.problems, [Problem::NoCdiFile(Vendor::Nvidia)]);
    }
    let problems = Machine::new().with("cdi/amd.yaml", "kind: amd.com/gpu").survey().await.problems;
    assert!(problems[0].to_string().ends_with("it lists no devices"));
}

#[test]
fn container_gets_the_groups_of_its_own_restricted_devices() {
    let file = r"
kind: amd.com/gpu
devices:
  - { name: '0', containerEdits: { additionalGids: [7], deviceNodes: [{ path: /a, fileMode: 432, gid: 44 }, { path: /b, fileMode: 438, gid: 5 }] } }
  - { name: '1', containerEdits: { deviceNodes: [{ path: /c, fileMode: 432, gid: 6 }] } }
containerEdits: { deviceNodes: [{ path: /dev/kfd, fileMode: 432, gid: 992 }] }
";
    let machine = Machine::new().with("amd.yaml", file);
    assert_eq!(groups(&[machine.0.path().into()], &["amd.com/gpu=0".to_owned()]), [7, 44, 992].into());
}

#[tokio::test]
async fn hook_without_variables_of_its_own_is_unsafe_until_a_later_file_replaces_it() {
    let with_hook =
        |hook: &str| TWO_CARDS.replace("nvidiactl }] }", &format!("nvidiactl }}], hooks: [{{ {hook} }}] }}"));
    let flags = |survey: &Survey| survey.devices.iter().map(|device| device.has_unsafe_hooks).collect::<Vec<_>>();
    let fixed = "hookName: createContainer, env: [NVIDIA_CTK_DEBUG=false]";
    for (hook, is_unsafe) in [
        ("hookName: createContainer", true),
        ("hookName: createContainer, env: []", true),
        (fixed, false),
        ("hookName: poststop", false),
    ] {
        let machine = Machine::new().with_driver().with("cdi/nvidia.yaml", &with_hook(hook));
        let survey = machine.survey().await;
        assert_eq!(flags(&survey), [is_unsafe; 2], "{hook}");
        let problem = Problem::UnsafeHooks(machine.0.path().join("cdi/nvidia.yaml"));
        assert_eq!(survey.problems.contains(&problem), is_unsafe, "{hook}");
        assert_eq!(have_unsafe_hooks(&machine.sources().cdi, &["nvidia.com/gpu=0".to_owned()]), is_unsafe, "{hook}");

        let machine = machine.with("run/nvidia.yaml", &with_hook(fixed));
        let mut sources = machine.sources();
        sources.cdi.push(machine.0.path().join("run"));
        let survey = sources.survey().await;
        assert_eq!(flags(&survey), [false; 2]);
        assert_eq!(survey.problems, []);
    }
}
