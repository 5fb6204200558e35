//! `tombolo submit --dry-run`: prints the workloads and names that an intent would have.

use client::submission::Plan;
use orchestrator::intent::{Component, Image, ServicePort, UsedService};
use serde_json::json;

use crate::{
    cells::Cell,
    cli::Global,
    terminal::{self, Console, DIM, HEADING},
};

/// Prints an intent that is not submitted, with the `notes` on its document.
pub(super) async fn show(global: &Global, mut plan: Plan, mut notes: Vec<String>) -> anyhow::Result<()> {
    notes.extend(Box::pin(plan.preview(&Console)).await?.notes);
    let intent = plan.intent();
    let sent = plan.sent();
    if global.json() {
        let plan = json!({ "intent": intent, "notes": notes, "files": sent.files, "variables": sent.variables });
        return Ok(terminal::print_line(&plan.to_string())?);
    }
    terminal::print_line(&format!("{HEADING}{}{HEADING:#}", intent.name.cell()))?;
    intent.workloads.iter().try_for_each(print_component)?;
    for schedule in &intent.schedules {
        let zone = schedule.time_zone.as_deref().unwrap_or("UTC");
        let times = format!("  {} runs at '{}' ({zone}):", schedule.name, schedule.times);
        terminal::print_line(&times.cell())?;
        schedule.workloads.iter().try_for_each(print_component)?;
    }
    for service in intent.services().iter() {
        let port = |port: &ServicePort| {
            format!("{}:{}{}", service.name, port.port, if port.protocol.is_tcp() { "" } else { "/udp" })
        };
        let has_all = intent
            .workloads
            .iter()
            .any(|workload| workload.workload.all_ports && workload.workload.name == service.name);
        let all = has_all.then(|| format!("{}:*", service.name));
        let ports: Vec<_> = service.ports.iter().map(port).chain(all).collect();
        let workloads =
            if service.workloads.is_empty() { "no workload".to_owned() } else { service.workloads.join(", ") };
        terminal::print_line(&format!("  connections to {} go to {}", ports.join(", ").cell(), workloads.cell()))?;
    }
    for UsedService { name, service, .. } in &intent.uses {
        terminal::print_line(&format!(
            "  connections to {} go to the offered service {}",
            name.cell(),
            service.cell()
        ))?;
    }
    intent.workloads.iter().try_for_each(print_relations)?;
    super::compose::print_sent(sent)?;
    notes.iter().try_for_each(|note| Ok(terminal::print_line(&format!("note: {}", note.cell()))?))
}

/// Prints a workload with its images and resources.
fn print_component(component: &Component) -> anyhow::Result<()> {
    let workload = &component.workload;
    let images = match &workload.image {
        Image::Wasm { digest, .. } => format!("component {digest}"),
        Image::Oci(_) | Image::Pod(_) => workload.image.references().join(", "),
    };
    let resources = workload.resources;
    let gpus = if resources.gpu.is_zero() { String::new() } else { format!("{} gpu, ", resources.gpu) };
    Ok(terminal::print_line(&format!(
        "  {} × {}: {} {DIM}({} cpu, {gpus}{} memory each){DIM:#}",
        component.replicas,
        workload.name.cell(),
        images.cell(),
        resources.cpu,
        resources.memory,
    ))?)
}

/// Prints the chosen local ports of a workload, and the workloads that start before it.
fn print_relations(Component { workload, local, after, .. }: &Component) -> anyhow::Result<()> {
    let name = workload.name.cell();
    for (local, port) in workload.ports.iter().filter_map(|port| Some((local.get(&port.name)?, port))) {
        let protocol = if port.protocol.is_tcp() { "" } else { "/udp" };
        terminal::print_line(&format!("port {local}{protocol} of this machine is forwarded to {name}:{}", port.port))?;
    }
    after.keys().try_for_each(|first| Ok(terminal::print_line(&format!("  {name} starts after {}", first.cell()))?))
}
