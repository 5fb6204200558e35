//! Prints simulations for people: the shipped scenarios, the current run, and its outcome.

use std::{collections::BTreeMap, io, ops::Range, path::Path};

use kernel::Span;
use serde_json::json;
use simulations::{
    measure::Percentiles,
    outcome::{Outcome, Violation},
    plan::{Plan, Trim},
    scenario::Scenario,
    search::{Shrunk, Size},
    shipped,
};

use tombolo::cli::terminal::{self, BAD, DIM, GOOD, HEADING};

/// Number of entries printed of each list; the report and the JSON have all.
const MOST: usize = 8;

/// Lists the shipped scenarios with their descriptions.
pub(super) fn list(json: bool) -> anyhow::Result<()> {
    let all = shipped::all();
    if json {
        let rows: Vec<_> = all
            .iter()
            .map(|scenario| {
                let nodes = scenario.nodes();
                let domains = scenario.domain_count();
                let length = scenario.length.as_secs();
                json!({ "name": scenario.name, "story": scenario.about, "nodes": nodes, "domains": domains, "lengthS": length })
            })
            .collect();
        return terminal::print_json(&rows);
    }
    let row = |scenario: &Scenario| {
        vec![scenario.name.clone(), scenario.nodes().to_string(), scenario.length.to_string(), scenario.about.clone()]
    };
    terminal::table(
        &["SCENARIO", "NODES", "LENGTH", "DESCRIPTION"],
        &all.iter().map(row).collect::<Vec<_>>(),
        &[],
        terminal::width(),
    )?;
    Ok(terminal::print_line(&format!(
        "\n{DIM}run one with `tombolo sim SCENARIO`, or give the path of your own file{DIM:#}"
    ))?)
}

/// Prints the scenario before its run.
pub(super) fn begin(scenario: &Scenario, seeds: &Range<u64>, trim: &Trim) -> io::Result<()> {
    terminal::print_line(&format!(
        "{HEADING}{}{HEADING:#}  {}",
        terminal::escape_controls(&scenario.name),
        clean(&scenario.about)
    ))?;
    let nodes = trim.nodes.map_or_else(|| scenario.nodes(), |nodes| scenario.nodes().min(nodes.into()));
    let length = trim.length.unwrap_or(scenario.length);
    let seeds = match seeds.end - seeds.start {
        1 => format!("seed {}", seeds.start),
        many => format!("{many} seeds starting at {}", seeds.start),
    };
    terminal::print_line(&format!("{DIM}{} nodes, {length}, {seeds}{DIM:#}", thousands(nodes)))?;
    if trim.nodes.is_some_and(|wanted| u64::from(wanted) > nodes) {
        terminal::eprint_line(
            "note: `--nodes` is higher than the scenario's number of nodes: to add nodes, edit the scenario",
        );
    }
    Ok(())
}

/// Prints the outcome of a run, except for its violations.
pub(super) fn outcome(outcome: &Outcome) -> io::Result<()> {
    let figures = outcome.figures();
    let measures = &outcome.measures;
    let domains = match measures.domains.len() {
        0 | 1 => String::new(),
        many => format!(" in {many} domains"),
    };
    row("nodes", &format!("{}{domains}", thousands(outcome.nodes.into())))?;
    row("time", &format!("{} simulated, {} real", seconds(outcome.virtual_s), seconds(outcome.wall_s)))?;
    let rate = whole(figures.events_per_second);
    row("events", &format!("{}, {} per second", thousands(outcome.events), thousands(rate)))?;
    let tally = outcome.intents;
    let parts = [(tally.running, "ran"), (tally.refused, "refused"), (tally.failed, "failed")];
    let parts: Vec<String> = parts.iter().map(|(count, word)| format!("{} {word}", thousands(*count))).collect();
    row("intents", &format!("{}: {}", thousands(tally.total), parts.join(", ")))?;
    row("to running", &percentiles(figures.to_running))?;
    if let Some((count, mean)) = measures.interruptions() {
        row(
            "outages",
            &format!(
                "{} interruptions of running intents, lasting {} on average",
                thousands(whole(count)),
                seconds(mean)
            ),
        )?;
    }
    let each = format!("{:.1} per intent, {}", figures.messages_per_intent, bytes(figures.bytes_per_intent));
    row("messages", &format!("{each}; {:.1} LISTs", figures.lists_per_intent))?;
    row("capacity", &format!("{:.0} % used on average", figures.utilisation * 100.0))?;
    row("refusals", &or_dash(ranked(&measures.refusals)))?;
    if let Some(costs) = &measures.misbehaviour {
        row("byzantine", &costs.to_string())?;
        for cost in costs.nodes.iter().take(MOST) {
            let rating = or_dash(cost.rating.map(|rating| format!("{rating:.2}")).unwrap_or_default());
            let node = clean(&cost.node);
            let kinds = cost.kinds.join(", ");
            let share = cost.unused_share * 100.0;
            let kept = format!(
                "other nodes store up to {} of its offers, {} unused orders ({share:.0} % of capacity) \
                 and {} database rows",
                cost.offers, cost.unused, cost.rows
            );
            row(
                "",
                &format!(
                    "{node} ({kinds}): lowest rating {rating}, tried last by {} nodes; {kept}",
                    cost.tried_last_by
                ),
            )?;
        }
    }
    if measures.bytes_per_node > 0 {
        row("memory", &format!("{} per node", bytes(to_f64(measures.bytes_per_node))))?;
    }
    row("trace", &or_dash(outcome.trace_hash.clone()))
}

/// Prints the parts of a scenario that were not run.
pub(super) fn left_out(what: &[String]) -> io::Result<()> {
    what.iter().try_for_each(|what| row("left out", &clean(what)))
}

/// Prints that all invariants held in `passed` runs.
pub(super) fn print_passed(passed: u64) -> io::Result<()> {
    let what = if passed == 1 { "passed".to_owned() } else { format!("all {} seeds passed", thousands(passed)) };
    terminal::print_line(&format!("{GOOD}{what}{GOOD:#}"))
}

/// Prints violations.
pub(super) fn violations(violations: &[Violation]) -> io::Result<()> {
    for violation in violations.iter().take(MOST) {
        let at = short(Span(violation.at_ms));
        let node = if violation.node.is_empty() { String::new() } else { format!(" at {}", clean(&violation.node)) };
        let what = clean(&violation.what);
        let detail = clean(&violation.detail);
        terminal::print_line(&format!("{BAD}{what}{BAD:#} after {at}{node}: {detail}"))?;
    }
    match violations.len().saturating_sub(MOST) {
        0 => Ok(()),
        more => terminal::print_line(&format!("{DIM}and {more} more{DIM:#}")),
    }
}

/// Prints how much smaller a failure became, and the faults and intents that remain.
pub(super) fn shrunk(scenario: &Scenario, seed: u64, shrunk: &Shrunk) -> io::Result<()> {
    let size = |size: &Size| {
        let nodes = size.nodes;
        let acts = size.acts;
        let arrivals = size.arrivals;
        format!("{nodes} nodes, {}, {acts} faults, {arrivals} intents", size.length)
    };
    let end = if shrunk.done { "" } else { "; the search for a smaller run stopped early" };
    row("before", &size(&shrunk.from))?;
    row("after", &format!("{} ({} runs{end})", size(&shrunk.to), shrunk.runs))?;
    let Ok(plan) = Plan::new(scenario, seed, &shrunk.trim) else { return Ok(()) };
    for planned in plan.acts.iter().take(MOST) {
        row(
            "fault",
            &format!("{} after {}: {}", planned.number, short(planned.at), describe_fault(&plan, &planned.act)),
        )?;
    }
    for arrival in plan.arrivals.iter().take(MOST) {
        let node = plan.nodes.get(arrival.node as usize).map_or("?", |node| node.name.as_str());
        let number = arrival.number;
        let at = short(arrival.at);
        let replicas = arrival.replicas;
        let lives = short(arrival.lives);
        row(
            "intent",
            &format!(
                "{number} is submitted after {at} on node {}, has {replicas} replicas, and runs for {lives}",
                clean(node)
            ),
        )?;
    }
    Ok(())
}

/// Prints the path of the report.
pub(super) fn print_report_path(page: &Path) -> io::Result<()> {
    terminal::print_line(&format!("{HEADING}report{HEADING:#}  {}", page.display()))
}

/// Prints the command that repeats the run.
pub(super) fn repeat(command: &str) -> io::Result<()> {
    terminal::print_line(&format!("{HEADING}repeat{HEADING:#}  {command}"))
}

/// Prints the row that records a failure as a regression.
pub(super) fn print_regression_row(row: &str) -> io::Result<()> {
    terminal::print_line(&format!(
        "{HEADING}keep{HEADING:#}    add this row to simulations/regressions.toml once the failure is fixed:"
    ))?;
    row.lines().try_for_each(|line| terminal::print_line(&format!("{DIM}{}{DIM:#}", clean(line))))
}

/// Describes a fault, with names of nodes instead of their numbers.
fn describe_fault(plan: &Plan, act: &simulations::plan::FaultAct) -> String {
    use simulations::plan::FaultAct;
    let one = |node: &u32| plan.nodes.get(*node as usize).map_or("?".to_owned(), |node| clean(&node.name));
    let some = |nodes: &[u32]| {
        let named: Vec<String> = nodes.iter().take(4).map(one).collect();
        let more = nodes.len().saturating_sub(4);
        if more == 0 { named.join(", ") } else { format!("{} and {more} more", named.join(", ")) }
    };
    match act {
        FaultAct::Partition { side, lasts } => {
            format!("a network partition cuts off {} for {}", some(side), short(*lasts))
        }
        FaultAct::Hold { side, lasts } => format!("messages of {} are delayed for {}", some(side), short(*lasts)),
        FaultAct::Line { nodes, lasts, .. } => {
            format!("the connections of {} are degraded for {}", some(nodes), short(*lasts))
        }
        FaultAct::Crash { node, back_after } => {
            format!("{} crashes, and restarts after {}", one(node), short(*back_after))
        }
        FaultAct::Bounce { node } => format!("{} is restarted", one(node)),
        FaultAct::Leave { node, back_after } => {
            format!("{} leaves, and returns after {}", one(node), short(*back_after))
        }
        FaultAct::Sleep { node, lasts } => format!("{} sleeps for {}", one(node), short(*lasts)),
        FaultAct::Return { node } => format!("{} comes back if it has left", one(node)),
        FaultAct::Skew { node, ahead, lasts } => {
            format!("the clock of {} is {ahead} ms ahead for {}", one(node), short(*lasts))
        }
        FaultAct::FullDisk { node, lasts } => format!("the disk of {} is full for {}", one(node), short(*lasts)),
        FaultAct::SlowDisk { node, lasts, .. } => format!("the disk of {} is slow for {}", one(node), short(*lasts)),
        FaultAct::LostDisk { node, back_after } => {
            format!("{} loses all data on its disk, and restarts after {}", one(node), short(*back_after))
        }
        FaultAct::Lie { node, percent, lasts } => {
            format!("{} lies {percent} % of the time for {}", one(node), short(*lasts))
        }
        FaultAct::Upgrade { node } => format!("{} is upgraded", one(node)),
        FaultAct::Reprice { node, percent } => {
            format!("{} changes its prices to {percent} % of the original prices", one(node))
        }
        FaultAct::Withdraw { node, lasts } => format!("{} withdraws its offers for {}", one(node), short(*lasts)),
        FaultAct::Remove { node } => format!("{} is removed from its domain", one(node)),
        FaultAct::Deal { node, .. } => format!("the operator at {} changes zones or partners", one(node)),
        FaultAct::Propose { node, .. } => format!("the operator at {} makes a proposal", one(node)),
        FaultAct::Publish { node, .. } => format!("the operator at {} publishes a revision", one(node)),
        FaultAct::HttpOutage { node, lasts } => {
            format!("the HTTP partner of {} is down for {}", one(node), short(*lasts))
        }
    }
}

fn clean(text: &str) -> String {
    terminal::escape_controls(text)
}

pub(super) fn row(name: &str, text: &str) -> io::Result<()> {
    terminal::print_line(&format!("  {DIM}{name:<11}{DIM:#} {text}"))
}

pub(super) fn percentiles(Percentiles { p50, p95, p99 }: Percentiles) -> String {
    let times = [("p50", p50), ("p95", p95), ("p99", p99)];
    let times: Vec<_> = times.iter().filter_map(|(name, time)| Some(format!("{name} {}", short((*time)?)))).collect();
    or_dash(times.join(", "))
}

pub(super) fn or_dash(text: String) -> String {
    if text.is_empty() { "-".to_owned() } else { text }
}

/// Formats counts by name, the largest first.
fn ranked(counts: &BTreeMap<String, u64>) -> String {
    let mut ranked: Vec<(&String, &u64)> = counts.iter().collect();
    ranked.sort_by_key(|(name, count)| (std::cmp::Reverse(**count), (*name).clone()));
    let shown = ranked.iter().take(MOST).map(|(name, count)| format!("{} {}", clean(name), thousands(**count)));
    shown.collect::<Vec<_>>().join(", ")
}

/// Formats a number in groups of three digits.
pub(super) fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats seconds.
fn seconds(seconds: f64) -> String {
    if seconds < 10.0 { format!("{seconds:.2} s") } else { short(Span::secs(whole(seconds))) }
}

/// Formats a span with about three digits.
pub(super) fn short(span: Span) -> String {
    match span.0 {
        ..1000 => format!("{} ms", span.0),
        1000..60_000 => format!("{}.{:02} s", span.0 / 1000, span.0 % 1000 / 10),
        _ => Span::secs(span.as_secs()).to_string(),
    }
}

/// Formats a number of bytes.
fn bytes(count: f64) -> String {
    if count < 1024.0 {
        format!("{count:.0} B")
    } else if count < 1024.0 * 1024.0 {
        format!("{:.1} KiB", count / 1024.0)
    } else {
        format!("{:.1} MiB", count / 1024.0 / 1024.0)
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a rounded figure for people")]
fn whole(number: f64) -> u64 {
    number as u64
}

#[allow(clippy::cast_precision_loss, reason = "a rounded figure for people")]
fn to_f64(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_written_as_people_read_them() {
        for (number, text) in [(0, "0"), (999, "999"), (1000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(thousands(number), text);
        }
        for (millis, text) in [(0, "0 ms"), (999, "999 ms"), (1234, "1.23 s"), (59_999, "59.99 s"), (90_500, "1m30s")] {
            assert_eq!(short(Span(millis)), text);
        }
        for (count, text) in [(12.0, "12 B"), (2048.0, "2.0 KiB"), (3.0 * 1024.0 * 1024.0, "3.0 MiB")] {
            assert_eq!(bytes(count), text);
        }
        let counts = [("a", 1), ("b", 3), ("c", 1)].map(|(name, count)| (name.to_owned(), count));
        assert_eq!(ranked(&BTreeMap::from(counts)), "b 3, a 1, c 1");
    }
}
