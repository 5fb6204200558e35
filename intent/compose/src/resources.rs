//! The processor time, memory and GPUs of a service.

use intent::COMPOSE_MEMORY;
use intent::CONTAINER_CPU;
use kernel::{Quantity, Resources};

use crate::{amounts, field::Field};

/// The least limit that Docker accepts; a smaller one lacks its unit.
const LEAST_MEMORY: u64 = 6 << 20;

pub(crate) struct Demand {
    pub(crate) reserved: Resources,
    /// Whether it has no CPU limit.
    pub(crate) is_burstable: bool,
}

pub(crate) fn read(service: &Field<'_>, gpus: u64) -> Demand {
    let deployed = |kind, key| service.at(&["deploy", "resources", kind, key]);
    service.at(&["deploy", "resources"]).inspect(|field| field.check_keys("limits reservations"));
    service.at(&["deploy", "resources", "limits"]).inspect(|field| field.check_keys("cpus memory pids"));
    service
        .at(&["deploy", "resources", "reservations"])
        .inspect(|field| field.check_keys("cpus devices generic_resources memory"));
    let cpu = limit(service.get("cpus"), deployed("limits", "cpus"), cpus);
    let memory = limit(service.get("mem_limit"), deployed("limits", "memory"), bytes);
    let least_cpu = limit(None, deployed("reservations", "cpus"), cpus).unwrap_or_default();
    let least_memory = limit(service.get("mem_reservation"), deployed("reservations", "memory"), bytes);
    let resources = Resources {
        cpu: cpu.unwrap_or(least_cpu.max(CONTAINER_CPU)),
        memory: memory.unwrap_or(least_memory.unwrap_or_default().max(COMPOSE_MEMORY)),
        gpu: Quantity::units(gpus),
        ..Resources::default()
    };
    let least = resources.cpu;
    let most = resources.memory;
    match (cpu, memory) {
        (None, None) => service.note(format!(
            "a service gets at least {least} cpu, and at most {most} memory: set 'cpus' and 'mem_limit' to change this"
        )),
        (None, Some(_)) => service.note(format!("a service gets at least {least} cpu: set 'cpus' for a fixed amount")),
        (Some(_), None) => service.note(format!("a service gets {most} memory: set 'mem_limit' to change this")),
        (Some(_), Some(_)) => {}
    }
    Demand { reserved: resources, is_burstable: cpu.is_none() }
}

/// Reads an amount that has two keys; zero stands for none.
fn limit(
    short: Option<Field<'_>>,
    long: Option<Field<'_>>,
    read: fn(&Field<'_>) -> Option<Quantity>,
) -> Option<Quantity> {
    let amount = |field: &Option<Field<'_>>| field.as_ref().and_then(read).filter(|amount| !amount.is_zero());
    let one = amount(&short);
    let other = amount(&long);
    if let Some(short) = short.filter(|_| one.zip(other).is_some_and(|(one, other)| one != other)) {
        short.refuse("'deploy.resources' specifies a different amount: set the amount in only one place");
    }
    one.or(other)
}

fn cpus(field: &Field<'_>) -> Option<Quantity> {
    field.parse("a number such as 0.5", |text| text.parse().ok())
}

fn bytes(field: &Field<'_>) -> Option<Quantity> {
    let bytes = amounts::bytes(field)?;
    if (1..LEAST_MEMORY).contains(&bytes) {
        field.refuse(format!("{bytes} bytes is below the minimum of 6m: add a unit, as in 512m"));
    }
    Some(Quantity::bytes(bytes))
}
