//! Output of the demonstration for people; with `--json`, it prints only errors.

use std::path::Path;

use anstyle::{AnsiColor, Style};
use daemon::api::schema::Step;

use super::{Outcome, Phases};
use crate::{
    cells::Cell as _,
    terminal::{self, BAD, DIM, GOOD, HEADING, print_line},
};

/// The colours of the nodes, by their position in the cast.
const STYLES: [Style; 5] = [
    AnsiColor::Cyan.on_default(),
    AnsiColor::Yellow.on_default(),
    AnsiColor::Green.on_default(),
    AnsiColor::Magenta.on_default(),
    AnsiColor::Blue.on_default(),
];

/// The short names of the managers in steps.
const MANAGERS: &str = "SH: Service Handler, NO: Node Orchestrator, REAR: REAR Manager, DM: Discovery Manager, CM: Contract Manager,\n\
                        NM: Network Manager, VFM: Virtual Fabric Manager; SC, SP: the supernodes of borrower and provider";

/// The commands with which a reader goes on, and their purposes.
const NEXT_STEPS: [(&str, &str); 5] = [
    ("tombolo demo --open", "opens the dashboard of an example"),
    ("tombolo demo -v", "prints each step of the protocol"),
    ("tombolo lend", "offers this machine to a friend"),
    ("tombolo join INVITATION", "uses another machine"),
    ("tombolo submit --image nginx --port 80", "then runs a container there"),
];

/// Prints lines, as many as its reader wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Printer {
    /// Prints nothing.
    Silent,
    /// Prints the commands and their results.
    Brief,
    /// Prints each step and each check, too.
    Verbose,
}

/// The ids and names of the nodes, the borrower first.
#[derive(Debug, Clone)]
pub(super) struct NodeNames(Vec<(String, &'static str)>);

impl NodeNames {
    pub(super) fn new(names: &[(&str, &'static str)]) -> Self {
        Self(names.iter().map(|(id, name)| ((*id).to_owned(), *name)).collect())
    }

    /// Returns a node's name, by its id or by the letter that replaces the id beyond a domain border.
    pub(super) fn name_of(&self, node: &str) -> &'static str {
        self.name(node).0
    }

    fn name(&self, node: &str) -> (&'static str, Style) {
        let name = match node {
            "P" => "provider",
            "K" => "catalogue",
            letter => letter,
        };
        let found = self.0.iter().zip(STYLES).find(|((id, called), _)| id == node || *called == name);
        found.map_or(("?", DIM), |((_, name), style)| (name, style))
    }
}

impl Printer {
    pub(super) const fn new(is_json: bool, is_verbose: bool) -> Self {
        match (is_json, is_verbose) {
            (true, _) => Self::Silent,
            (false, false) => Self::Brief,
            (false, true) => Self::Verbose,
        }
    }

    /// Returns the printer for lines that only `-v` shows.
    pub(super) const fn verbose(self) -> Self {
        match self {
            Self::Silent | Self::Brief => Self::Silent,
            Self::Verbose => Self::Verbose,
        }
    }

    fn print(self, text: &str) -> anyhow::Result<()> {
        if self == Self::Silent { Ok(()) } else { Ok(print_line(text)?) }
    }

    /// Explains the short names in steps.
    pub(super) fn legend(self) -> anyhow::Result<()> {
        self.verbose().print(&format!("{DIM}{MANAGERS}{DIM:#}\n"))
    }

    /// Names the commands with which a reader goes on.
    pub(super) fn next_steps(self) -> anyhow::Result<()> {
        self.print(&format!("The demo's nodes and their web pages have been removed. {HEADING}Next:{HEADING:#}"))?;
        if std::env::var_os("CARGO").is_some() {
            self.print(&format!("  {DIM}(in this folder, use `cargo run --` in place of `tombolo`){DIM:#}"))?;
        }
        let width = NEXT_STEPS.iter().map(|(command, _)| command.len()).max().unwrap_or_default();
        NEXT_STEPS
            .iter()
            .try_for_each(|(command, purpose)| self.print(&format!("  {command:width$}  {DIM}{purpose}{DIM:#}")))
    }

    pub(super) fn title(self, title: &str, about: &str) -> anyhow::Result<()> {
        self.print(&format!("{HEADING}{title}{HEADING:#}\n{DIM}{about}{DIM:#}"))
    }

    /// Prints a node and its description.
    pub(super) fn node(self, names: &NodeNames, node: &str, what: &str) -> anyhow::Result<()> {
        let (name, style) = names.name(node);
        self.print(&format!("  {style}{name:9}{style:#}  {what}"))
    }

    /// Prints a command as a user would type it.
    pub(super) fn command(self, at: &str, command: &str) -> anyhow::Result<()> {
        self.print(&format!("  {DIM}{:9}{DIM:#}  tombolo {command}", format!("{at}$")))
    }

    /// Prints a message of the protocol, and the nodes through which it has passed.
    pub(super) fn message(self, message: &str, names: &NodeNames, hops: &[&str]) -> anyhow::Result<()> {
        let hops: Vec<_> = hops.iter().map(|node| names.name_of(node)).collect();
        self.print_detail("message", &format!("{message:15}  {}", hops.join(" → ")))
    }

    /// Prints a recorded step.
    pub(super) fn step(self, names: &NodeNames, step: &Step) -> anyhow::Result<()> {
        let Step { step: number, node, manager, at_ms, what, .. } = step;
        let (node, style) = names.name(node);
        let manager = manager.cell();
        let what = what.cell();
        self.verbose().print(&format!("{at_ms:>8} ms  {number:>2}  {style}{node:9}{style:#}  {manager:4}  {what}"))
    }

    /// Prints a text next to a heading.
    pub(super) fn print_detail(self, name: &str, what: &str) -> anyhow::Result<()> {
        self.print(&format!("  {HEADING}{name:9}{HEADING:#}  {what}"))
    }

    pub(super) fn phases(self, phases: Phases) -> anyhow::Result<()> {
        let Phases { discover, reserve, peer, deploy, total } = phases;
        let text = format!("discover {discover} ms, reserve {reserve} ms, peer {peer} ms, deploy {deploy} ms");
        self.verbose().print_detail("took", &format!("{total} ms: {text}"))
    }

    /// Prints a story's outcome.
    pub(super) fn outcome(self, outcome: &Outcome) -> anyhow::Result<()> {
        let story = outcome.story;
        let steps = outcome.steps;
        if let Some(reason) = &outcome.reason {
            terminal::eprint_line(&format!("tombolo: {BAD}story {story} failed{BAD:#}: {reason}"));
            return Ok(());
        }
        let total = outcome.phases_ms.total;
        self.print(&format!("{GOOD}story {story} done{GOOD:#}: {steps} steps, running after {total} ms\n"))
    }

    /// Prints where the data directories are.
    pub(super) fn kept(self, path: &Path) -> anyhow::Result<()> {
        self.print(&format!("kept the data directories in {}", path.display()))
    }
}
