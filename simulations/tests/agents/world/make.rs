//! Creates offers, intents and settings.

use agent::Config;
use kernel::{Digest, IntentId, Quantity, Resources, Span};
use orchestrator::{intent::Intent, parse};
use rear::offer::Offer;
use rear_proto::{Kind, Money, tasks::WORKERS, workload::Restart};
use simulations::{plan::machine, scenario::TaskLoad};

/// Returns resources with room for 100 pods.
pub(crate) fn resources(cpu: &str, memory: &str) -> Resources {
    Resources {
        cpu: cpu.parse().unwrap(),
        memory: memory.parse().unwrap(),
        pods: Quantity::units(100),
        ..Resources::default()
    }
}

/// Returns the resources of one replica.
pub(crate) fn one() -> Resources {
    Resources { pods: Quantity::units(1), ..resources("500m", "64Mi") }
}

/// Returns an offer that is divisible into parts of 100m and 16Mi.
pub(crate) fn offer(base: Resources) -> Offer {
    machine(base.cpu, base.memory, Money(400_000))
}

/// Returns an intent with replicas of 500m and 64Mi each, and contracts with this term that end with the contact.
pub(crate) fn intent(name: &str, replicas: u32, term: Span) -> Intent {
    let text = format!(
        "apiVersion: tombolo/v1\nkind: Intent\nmetadata: {{ name: {name} }}\nspec:\n  workloads:\n    - name: {name}\n      \
         wasm: ./web.wasm\n      resources: {{ cpu: 500m, memory: 64Mi }}\n      ports: [{{ name: http, port: 80 }}]\n      \
         replicas: {replicas}\n  term: {term}\n  away: 0s\n"
    );
    let parsed = parse::parse(&text).unwrap();
    parsed.resolve(|_| Ok::<_, std::convert::Infallible>((Digest::of(b"web"), 3))).unwrap()
}

/// Turns an intent's workloads into jobs: without ports, they end by themselves.
pub(crate) fn with_restart(mut intent: Intent, restart: Restart) -> Intent {
    for component in &mut intent.workloads {
        component.workload.ports.clear();
        component.workload.restart = restart;
    }
    intent
}

/// Returns a job with slots of 500m and 64Mi each, whose contracts last for an hour without contact.
pub(crate) fn with_tasks(name: &str, tasks: &TaskLoad) -> Intent {
    let mut job = Intent { away: Some(Span::secs(3600)), ..intent(name, 1, Span::secs(3600)) };
    tasks.apply_to(&mut job);
    job
}

/// Returns an offer of these processors that also runs workers.
pub(crate) fn offer_for_workers(cpu: &str) -> Offer {
    let mut offer = offer(resources(cpu, "4Gi"));
    offer.base.storage = Quantity::bytes(64 << 20);
    if let Kind::K8Slice(slice) = &mut offer.kind {
        slice.runtimes.extend(["oci", WORKERS].map(str::to_owned));
    }
    offer
}

/// Returns the fast settings for nodes that run workers, and keep their results for this time.
pub(crate) fn fast_with_workers(keep_data: Span) -> Config {
    let mut config = fast();
    config.vfabric.runtimes.extend(["oci", WORKERS].map(str::to_owned));
    config.rear.keep_data = keep_data;
    config
}

/// Returns an intent that waits only briefly for capacity, to keep long runs with many intents short.
pub(crate) fn hasty(name: &str, replicas: u32, term: Span) -> Intent {
    Intent { wait: Some(Span::secs(2)), ..intent(name, replicas, term) }
}

/// Returns an intent that does not wait for capacity.
pub(crate) fn impatient(name: &str, replicas: u32, term: Span) -> Intent {
    Intent { wait: Some(Span::ZERO), ..intent(name, replicas, term) }
}

/// Returns the id of an intent.
pub(crate) fn id(number: u64) -> IntentId {
    IntentId::derive("test", &[&number.to_le_bytes()])
}

/// Returns settings with timeouts of a few seconds, so that a run reaches all of them.
pub(crate) fn fast() -> Config {
    let mut config = Config::default();
    config.contract.lease = Span::secs(6);
    config.contract.activate_within = Span::secs(4);
    config.contract.purchase_within = Span::secs(3);
    config.contract.release_answer_within = Span::secs(2);
    config.contract.capacity_back_within = Span::millis(1500);
    config.rear.keep_data = Span::secs(15);
    config.vfabric.grace = Span::secs(1);
    config
}

/// Returns settings with timeouts longer than any test, so that only messages can correct errors.
pub(crate) fn slow() -> Config {
    let mut config = fast();
    config.contract.lease = Span::secs(600);
    config.contract.activate_within = Span::secs(600);
    config.contract.purchase_within = Span::secs(600);
    config
}
