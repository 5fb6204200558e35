//! Tests of intents with GPUs, from their text to their selectors, ceilings and rows.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::{parse::parse, selector::selector};

const INTENT: &str = "
apiVersion: tombolo/v1
kind: Intent
metadata: { name: model }
spec:
  workloads:
    - { name: server, image: vllm, resources: { cpu: 1, memory: 1Gi, gpu: 2 } }
    - { name: proxy, image: nginx, resources: { cpu: 1, memory: 1Gi } }
  where: { gpu: [gpu-memory>=24Gi, gpu-model=L4] }
  price: { max: 2, perGpu: 0.8 }
";

fn intent() -> Intent {
    parse(INTENT).unwrap().resolve(|_| Err(())).unwrap()
}

#[test]
fn conditions_and_the_price_for_each_gpu_apply_to_workloads_with_gpus() {
    let intent = intent();
    let selectors = intent
        .workloads
        .iter()
        .map(|workload| selector(&workload.workload.clone().into(), &intent.place, &[]).to_string());
    let has_conditions = |text: String| text.contains("gpu-memory>=24Gi, gpu-model=L4");
    assert_eq!(selectors.map(has_conditions).collect::<Vec<_>>(), [true, false]);
    let ceilings = [0, 2, 3].map(|gpus| intent.ceiling_with(Quantity::units(gpus)).unwrap().to_string());
    assert_eq!(ceilings, ["2EUR/h", "1.6EUR/h", "2EUR/h"]);
}

#[test]
fn json_keeps_the_conditions() {
    let intent = intent();
    assert_eq!(serde_json::from_value::<Intent>(serde_json::to_value(&intent).unwrap()).unwrap(), intent);
}

#[test]
fn gpus_that_a_workload_cannot_have_are_refused() {
    for (from, to, sentence) in [
        ("gpu: 2", "gpu: 0.5", "only the tasks of a job can share a GPU"),
        ("image: vllm", "wasm: ./a.wasm", "a WebAssembly component cannot use a GPU"),
        (", gpu: 2", "", "no workload has a GPU"),
        ("gpu-model=L4", "cpu>=2", "'cpu>=2' doesn't describe a GPU"),
        ("24Gi", "24", "with its unit"),
        ("gpu-model=L4", "gpu-vendor=nvida", "nvidia, amd or intel"),
    ] {
        let error = parse(&INTENT.replace(from, to)).unwrap_err().to_string();
        assert!(error.contains(sentence), "{error}");
    }
}
