//! `tombolo federation …`: federations of domains, with their proposals, votes and decisions.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::{Args, Subcommand};
use client::{Client, read, routes};
use daemon::api::schema::{
    CreateFederationBody, Federation, FederationDeleted, FederationPhase, ProposeBody, Proposed, StatuteBody, VoteBody,
};
use federation::governance::{DecisionLog, GovernanceError};
use kernel::Span;
use rear_proto::{Signed, governance::Decision, wire::codec};
use serde_json::{Value, json};
use system::text;

use crate::{
    cells::{Cell, count, short_id},
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{
            response::print_response,
            tables::{self, Table},
        },
    },
    exit::WrongUsage,
    terminal::{self, DIM, GOOD},
};

/// The largest decision log that is verified, in bytes; thousands of decisions fit.
const MAX_RECORD: usize = 64 << 20;

#[derive(Debug, Subcommand)]
pub(crate) enum FederationCommand {
    /// Make a proposal; this domain votes yes on it at once
    #[command(subcommand)]
    Propose(ProposeCommand),
    /// Vote on a proposal; a vote can't be changed
    Vote {
        /// The proposal's id, or a prefix of it
        proposal: String,
        /// This domain's vote
        #[arg(value_parser = ["yes", "no"])]
        decision: String,
        /// A comment that explains the vote
        #[arg(long, default_value = "", value_name = "TEXT")]
        remark: String,
    },
    /// List all federations, or show one with its members, open proposals and decisions
    Show {
        /// The federation's name, or the start of its id
        #[arg(add = complete::federations())]
        name: Option<String>,
        #[command(flatten)]
        table: TableArgs,
    },
    /// Delete the record of a federation that was dissolved, or whose founding vote failed. Only the domain that
    /// proposed the federation can delete it
    Delete {
        /// The federation's name, or the start of its id
        #[arg(add = complete::federations())]
        name: String,
    },
    /// Verify a federation's decision log, as printed by `tombolo --json federation show NAME`; needs no daemon
    Verify {
        /// The file with the printed JSON
        #[arg(value_parser = crate::cli::paths())]
        file: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProposeCommand {
    /// Propose a new federation, a group of domains that vote on common rules. Its members are this domain and the
    /// partners that you invite, who must all agree
    Create {
        /// The federation's name: lower-case letters, digits and hyphens
        name: String,
        /// The partners to invite as members; use the names that you gave them
        #[arg(long, value_delimiter = ',', required = true, value_name = "PARTNERS")]
        members: Vec<String>,
        /// A description of the federation's purpose
        #[arg(long, default_value = "", value_name = "TEXT")]
        description: String,
        #[command(flatten)]
        statute: StatuteArgs,
        #[command(flatten)]
        lasts: VotingPeriodArgs,
    },
    /// Propose adding a partner to a federation; that partner must also agree
    Add {
        /// The federation
        #[arg(add = complete::federations())]
        federation: String,
        /// Your name for the partner
        #[arg(add = complete::partners(), long, value_name = "PARTNER")]
        member: String,
        #[command(flatten)]
        lasts: VotingPeriodArgs,
    },
    /// Propose removing a member from a federation. That member doesn't get a vote. To leave the federation yourself,
    /// pass your own domain as --member
    Remove {
        /// The federation
        #[arg(add = complete::federations())]
        federation: String,
        /// The member to remove
        #[arg(long, value_name = "MEMBER")]
        member: String,
        /// End contracts with the removed member immediately instead of letting them expire
        #[arg(long)]
        at_once: bool,
        /// In a pool, remove a member whose node has vanished, even if too few members are left to vote. This passes after
        /// three days, unless that node returns or a member votes no
        #[arg(long, conflicts_with = "at_once")]
        absent: bool,
        #[command(flatten)]
        lasts: VotingPeriodArgs,
    },
    /// Propose to dissolve the federation
    Dissolve {
        /// The federation
        #[arg(add = complete::federations())]
        federation: String,
        #[command(flatten)]
        lasts: VotingPeriodArgs,
    },
    /// Propose a change to a federation's voting policy or trading rules
    Policy {
        /// The federation
        #[arg(add = complete::federations())]
        federation: String,
        #[command(flatten)]
        statute: StatuteArgs,
        #[command(flatten)]
        lasts: VotingPeriodArgs,
    },
    /// Propose, dissolve or leave a network, in which the workloads of selected members reach each other by name
    Network(NetworkArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NetworkArgs {
    /// The network's name: lower-case letters, digits and hyphens
    name: String,
    /// Create the network with these federation members, who must all agree; your domain is always included
    #[arg(long, value_delimiter = ',', required_unless_present_any = ["dissolve", "leave"], value_name = "MEMBERS")]
    members: Vec<String>,
    /// Propose dissolving the network; only the network's members vote
    #[arg(long, conflicts_with_all = ["members", "leave"])]
    dissolve: bool,
    /// Leave the network immediately
    #[arg(long, conflicts_with = "members")]
    leave: bool,
    /// The federation that the network belongs to; only needed if your domain is in several federations
    #[arg(add = complete::federations(), long, value_name = "NAME")]
    federation: Option<String>,
    #[command(flatten)]
    lasts: VotingPeriodArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StatuteArgs {
    /// How the federation decides: `OneVoteVeto` (passes unless somebody votes no), `Majority` (more than half vote
    /// yes) or `All` (everybody votes yes)
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,
    /// Whether to forbid members from trading with domains outside the federation
    #[arg(long, value_name = "BOOL")]
    closed: Option<bool>,
    /// The minimum duration of contracts between members
    #[arg(long, value_name = "SPAN")]
    least_term: Option<Span>,
}

#[derive(Debug, Args)]
pub(crate) struct VotingPeriodArgs {
    /// The voting period
    #[arg(long, default_value = "1d", value_name = "SPAN")]
    lasts: Span,
}

pub(crate) async fn federation(global: &Global, command: FederationCommand) -> anyhow::Result<()> {
    match command {
        FederationCommand::Propose(command) => propose(global, command).await,
        FederationCommand::Vote { proposal, decision, remark } => {
            let body = VoteBody { decision: decision == "yes", remark };
            let response = global.client()?.post(routes::vote(&proposal), &body).await?;
            print_response(global, &response, |Proposed { proposal }| format!("voted {decision} on {proposal}"))
        }
        FederationCommand::Show { name: None, table } => tables::show(global, &tables::FEDERATIONS, &table).await,
        FederationCommand::Show { name: Some(name), table } => {
            tables::follow(global, routes::federation(&name), table.watch, async |federation| show(&read(federation)?))
                .await
        }
        FederationCommand::Delete { name } => {
            let response = global.client()?.delete(routes::delete_federation(&name)).await?;
            print_response(global, &response, |FederationDeleted { .. }| {
                terminal::escape_controls(&format!("deleted federation {name}"))
            })
        }
        FederationCommand::Verify { file } => verify(global, &file),
    }
}

async fn propose(global: &Global, command: ProposeCommand) -> anyhow::Result<()> {
    let (federation, body) = match command {
        ProposeCommand::Create { name, members, description, statute, lasts: VotingPeriodArgs { lasts } } => {
            let StatuteArgs { policy, closed, least_term } = statute;
            let lasts = Some(lasts);
            let body = CreateFederationBody { name, description, members, policy, closed, least_term, lasts };
            let response = global.client()?.post(routes::create_federation(), &body).await?;
            return proposed(global, &response);
        }
        ProposeCommand::Add { federation, member, lasts: VotingPeriodArgs { lasts } } => {
            (federation, ProposeBody::AddMember { member, lasts: Some(lasts) })
        }
        ProposeCommand::Remove { federation, member, at_once, absent, lasts: VotingPeriodArgs { lasts } } => {
            let client = global.client()?;
            let body = ProposeBody::RemoveMember { member, at_once, absent, lasts: Some(lasts) };
            let response = client.post(routes::proposals(&federation), &body).await?;
            proposed(global, &response)?;
            return note_open_removal(&client, &response, absent).await;
        }
        ProposeCommand::Dissolve { federation, lasts: VotingPeriodArgs { lasts } } => {
            (federation, ProposeBody::DissolveFederation { lasts: Some(lasts) })
        }
        ProposeCommand::Policy { federation, statute, lasts: VotingPeriodArgs { lasts } } => {
            let StatuteArgs { policy, closed, least_term } = statute;
            let statute = StatuteBody { policy, closed, least_term };
            if statute == StatuteBody::default() {
                return Err(
                    WrongUsage("nothing to change: specify --policy, --closed or --least-term".to_owned()).into()
                );
            }
            (federation, ProposeBody::ChangePolicy { statute, lasts: Some(lasts) })
        }
        ProposeCommand::Network(NetworkArgs { name, members, dissolve, leave, federation, lasts }) => {
            let federation = match federation {
                Some(federation) => federation,
                None => only_federation(global, (dissolve || leave).then_some(name.as_str())).await?,
            };
            let lasts = Some(lasts.lasts);
            let body = match (dissolve, leave) {
                (true, _) => ProposeBody::DissolveNetwork { name, lasts },
                (_, true) => ProposeBody::LeaveNetwork { name },
                (false, false) => ProposeBody::CreateNetwork { name, members, lasts },
            };
            (federation, body)
        }
    };
    let response = global.client()?.post(routes::proposals(&federation), &body).await?;
    proposed(global, &response)
}

/// Says how the removal of a pool's member goes on, unless it has already passed.
async fn note_open_removal(client: &Client, response: &Value, is_absent: bool) -> anyhow::Result<()> {
    let Proposed { proposal: id } = read(response)?;
    let federations: Vec<Federation> = client.read(routes::federations()).await?;
    let is_open = |pool: &Federation| pool.is_pool && pool.proposals.iter().any(|proposal| proposal.id == id);
    if federations.iter().any(is_open) {
        terminal::eprint_line(if is_absent {
            "note: this passes once more than half of the other members have voted yes. Otherwise it passes when voting \
             ends, unless somebody has objected; this node must then run for another two hours"
        } else {
            "note: more than half of the other members must vote yes. If too many members have vanished for that, \
             repeat this command with --absent for each of them"
        });
    }
    Ok(())
}

/// Returns the id of the only activated federation; with a name, of the only one that has such a network.
async fn only_federation(global: &Global, network: Option<&str>) -> anyhow::Result<String> {
    let mut fitting: Vec<Federation> = global.client()?.read(routes::federations()).await?;
    let has_network = |federation: &Federation| {
        network.is_none_or(|name| federation.networks.iter().any(|network| network.name == name))
    };
    fitting.retain(|federation| federation.state == FederationPhase::Activated && has_network(federation));
    match (fitting.as_slice(), network) {
        ([only], _) => Ok(only.id.to_string()),
        ([], Some(name)) => {
            anyhow::bail!("none of this domain's federations has a network named '{}'", name.escape_debug())
        }
        ([], None) => anyhow::bail!(
            "a network needs an activated federation, but this domain isn't in one: create one with \
             `tombolo federation propose create NAME --members PARTNERS`"
        ),
        (several, _) => {
            let names: Vec<String> = several.iter().map(|federation| federation.name.cell()).collect();
            Err(WrongUsage(format!("several federations match: choose {} with --federation", names.join(" or ")))
                .into())
        }
    }
}

fn proposed(global: &Global, response: &Value) -> anyhow::Result<()> {
    print_response(global, response, |Proposed { proposal }| format!("proposed {proposal}"))
}

fn show(shown: &Federation) -> anyhow::Result<()> {
    let name = shown.name.cell();
    let state = shown.state.cell();
    terminal::print_line(&format!("{GOOD}{name}{GOOD:#} {state} {DIM}{}{DIM:#}", shown.id))?;
    if let Some(description) = shown.description.as_ref().filter(|text| !text.is_empty()) {
        terminal::print_line(&description.cell())?;
    }
    if shown.is_pool {
        terminal::print_line("a pool: its founder invites new members, and all members become partners automatically")?;
    }
    let closed = if shown.closed == Some(true) { "members only" } else { "any domain" };
    let term = shown.least_term.filter(|term| *term != Span::ZERO);
    let term = term.map_or_else(String::new, |term| format!("; contracts between members last at least {term}"));
    terminal::print_line(&format!("voting policy {}; members may trade with {closed}{term}", shown.policy.cell()))?;
    print_section(&tables::FELLOWS, &shown.members)?;
    print_section(&tables::NETWORKS, &shown.networks)?;
    print_section(&tables::PROPOSALS, &shown.proposals)?;
    for id in shown.proposals.iter().filter(|proposal| proposal.stalled).map(|proposal| short_id(&proposal.id)) {
        terminal::print_line(&format!(
            "proposal {id} can no longer pass, because too many of its voters have left: propose it again if it is \
             still needed"
        ))?;
    }
    print_section(&tables::DECISIONS, shown.record.as_deref().unwrap_or_default())
}

/// Prints a table after an empty line, unless it has no rows.
fn print_section<T: 'static>(table: &Table<T>, rows: &[T]) -> anyhow::Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    terminal::print_line("")?;
    tables::print(table, rows)
}

/// Verifies every signature and vote count of a decision log, and prints the resulting members.
fn verify(global: &Global, file: &Path) -> anyhow::Result<()> {
    let name = text::shown(file);
    let text = text::read_or_stdin(file, MAX_RECORD).with_context(|| format!("cannot read {name}"))?;
    let shown: Value = serde_json::from_str(&text).with_context(|| format!("{name} is not valid JSON"))?;
    let record = shown.get("record").and_then(Value::as_array).context("the file has no 'record'")?;
    let decisions = record.iter().enumerate().map(|(number, decision)| {
        let signed = decision.get("signed").and_then(Value::as_str).unwrap_or_default();
        let bytes = STANDARD.decode(signed).ok().and_then(|bytes| codec::decode(&bytes).ok());
        bytes.with_context(|| format!("cannot decode decision {}", number + 1))
    });
    let decisions: Vec<Signed<Decision>> = decisions.collect::<anyhow::Result<_>>()?;
    let (first, others) = decisions.split_first().context("the file contains no federation decisions")?;
    let mut chronicle = DecisionLog::begin(first).map_err(|flaw| invalid_decision(1, &flaw))?;
    for (number, decision) in others.iter().enumerate() {
        chronicle.append(decision).map_err(|flaw| invalid_decision(number + 2, &flaw))?;
    }
    let membership = chronicle.membership();
    let members: Vec<String> = membership.members.values().map(|member| member.domain.name.clone()).collect();
    let epoch = membership.epoch.to_string();
    if shown.get("epoch").and_then(Value::as_str).is_some_and(|claimed| claimed != epoch) {
        anyhow::bail!(
            "the file's 'epoch', which identifies the state of the federation, does not match the value computed \
             from the decisions in the file"
        );
    }
    let verified = json!({
        "ok": true, "id": chronicle.id().to_string(), "name": membership.name, "members": members, "epoch": epoch,
        "decisions": decisions.len(),
    });
    if global.json() {
        return terminal::print_json(&verified);
    }
    let names = members.iter().map(|name| terminal::escape_controls(name)).collect::<Vec<_>>().join(", ");
    let decisions = count(decisions.len(), "decision");
    Ok(terminal::print_line(&format!(
        "{GOOD}ok{GOOD:#}: {decisions} with valid signatures and vote counts; members: {names}"
    ))?)
}

fn invalid_decision(number: usize, flaw: &GovernanceError) -> anyhow::Error {
    anyhow::anyhow!("decision {number} is invalid: {flaw}")
}
