//! `tombolo explain`: why an intent waits, or why it runs where it does.

use std::collections::BTreeSet;

use client::{names, read, routes};
use daemon::api::schema::{ExplainedWorkload, Explanation, IncompatiblePeer, PathKind};
use kernel::Span;

use crate::{
    cells::Cell,
    cli::Global,
    terminal::{self, HEADING},
};

/// Prints the explanation of an intent's state.
pub(crate) async fn explain(global: &Global, id: &str) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = client.get(routes::explain(id)).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    client.learn_names().await;
    lines(&read(&response)?, global.is_verbose()).iter().try_for_each(|line| terminal::print_line(line))?;
    Ok(())
}

fn lines(explanation: &Explanation, is_verbose: bool) -> Vec<String> {
    let Explanation { name, phase, reason, waited_s, remaining_s, position, workloads, .. } = explanation;
    if explanation.stopped {
        let name = name.cell();
        return vec![format!("{HEADING}{name}{HEADING:#} was stopped: run `tombolo job retry {name}` to resume it")];
    }
    let mut lines = vec![format!("{HEADING}{}{HEADING:#} is {}", name.cell(), phase.cell())];
    if let Some(waited) = waited_s.map(Span::secs) {
        lines.push(match remaining_s.map(Span::secs) {
            Some(remaining) => format!("It has been waiting for {waited}, and will time out in {remaining}."),
            None => format!("It has been waiting for {waited}, and is still trying."),
        });
    }
    lines.extend(explanation.incompatible.iter().map(|peer| format!("{}.", peer.sentence().cell())));
    lines.extend(position.as_ref().map(|position| format!("It is {}.", crate::cells::position(position))));
    lines.extend(reason.as_ref().map(|reason| format!("Reason: {}", names::in_text(&reason.cell()))));
    lines
        .extend(explanation.schedules.iter().map(|schedule| format!("Schedule: {}", crate::cells::schedule(schedule))));
    let has_ended = phase.has_ended();
    for workload in workloads {
        lines.push(String::new());
        lines.extend(workload_lines(workload, &explanation.incompatible, has_ended, is_verbose));
    }
    lines.extend(explanation.advice.as_ref().map(Cell::cell));
    lines
}

fn workload_lines(
    workload: &ExplainedWorkload,
    incompatible: &[IncompatiblePeer],
    has_ended: bool,
    is_verbose: bool,
) -> Vec<String> {
    let ExplainedWorkload { replicas, nodes, disconnected, paths, selector, offers, matching, failed, remedies } =
        workload;
    let name_of = |node: &kernel::NodeId| names::of(&node.to_string()).unwrap_or_else(|| node.to_string());
    let is_placed = nodes.len() >= replicas.len();
    let (replicas, verb) = match &replicas[..] {
        [first, .., last] => (format!("{} to {}", first.cell(), last.cell()), "need"),
        all => (all.iter().map(Cell::cell).collect(), "needs"),
    };
    let needs = selector.parse().map_or_else(|_| selector.clone(), |selector| rear::conditions(&selector));
    let mut lines = vec![format!("{HEADING}{replicas}{HEADING:#} {verb} {}", needs.cell())];
    if !nodes.is_empty() {
        let mut nodes: Vec<_> = nodes.iter().map(name_of).collect();
        nodes.dedup();
        let verb = match (has_ended, is_placed) {
            (true, _) => "ran",
            (false, true) => "runs",
            (false, false) => "partly runs",
        };
        lines.push(format!("  {verb} on {}", nodes.join(", ")));
        lines.extend(paths.iter().map(|path| match (&path.kind, name_of(&path.via)) {
            (PathKind::Supernode, via) => format!("  traffic is relayed by the supernode {via}"),
            (PathKind::Relayed, via) => {
                format!("  traffic to {via} is relayed by another member of the pool, which can't read it")
            }
            (PathKind::Punched, via) => format!("  traffic goes directly to {via}, using hole punching"),
            (PathKind::Direct | PathKind::Other(_), via) => format!("  traffic goes directly to {via}"),
        }));
        let lost = disconnected.iter().filter(|node| incompatible.iter().all(|peer| peer.node != **node));
        let lost: BTreeSet<_> = lost.map(name_of).collect();
        lines.extend(lost.into_iter().map(|node| format!("  {node} is not connected now: start its daemon")));
    }
    lines.push(match (matching.len(), offers) {
        (0, _) if is_placed => "  no other offer matches now".to_owned(),
        (0, 0) => "  no node offers anything of this kind".to_owned(),
        (0, 1) => "  the only offer does not match".to_owned(),
        (0, offers) => format!("  none of the {offers} offers match"),
        _ => "  offers that match now, best first:".to_owned(),
    });
    for offer in matching {
        let rank = if is_verbose { format!(" ({})", offer.why.cell()) } else { String::new() };
        lines.push(format!("    {} for {}{rank}", name_of(&offer.node), offer.price.cell()));
    }
    if is_placed {
        return lines;
    }
    for condition in failed {
        let verb = if condition.offers == 1 { "offer doesn't meet" } else { "offers don't meet" };
        lines.push(format!("    {} {verb} {}", condition.offers, condition.condition.cell()));
    }
    if !remedies.is_empty() {
        lines.push("  Any of these changes would let the workload run:".to_owned());
        lines.extend(remedies.iter().map(|remedy| format!("    - {}", names::in_text(&remedy.cell()))));
    }
    lines
}
