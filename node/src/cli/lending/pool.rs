//! `tombolo pool`: shows a pool, and changes who is in it. `lend` and `federation` do the work.

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use client::{Client, Reply, routes};
use daemon::api::schema::{LabAction, LabState, NodeRole, Pool, ProposeBody, Proposed, Status, VoteBody};
use kernel::Span;

use super::lend::{self, CreatePoolArgs, LendArgs, partner_name, pool};
use crate::{
    cells::{Cell as _, listed, short_node_id},
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{pools, tables},
        partners::partner::{consequences, print_notes},
    },
    exit::WrongUsage,
    terminal::{self, HEADING},
};

#[derive(Debug, Args)]
pub(crate) struct PoolArgs {
    /// The pool; only needed if your lab is in several
    #[arg(long, global = true, value_name = "NAME", value_parser = pool::name)]
    pool: Option<String>,
    #[command(subcommand)]
    command: Option<PoolCommand>,
}

#[derive(Debug, Subcommand)]
enum PoolCommand {
    /// List the labs of the pool; this is the default
    Show,
    /// Create a pool, and lend this machine to its labs
    ///
    /// Creates and starts a node if necessary. The other labs will know yours by the name of its domain.
    Create(Box<CreatePoolArgs>),
    /// Print an invitation for another lab; only the pool's founder can invite
    Invite {
        /// The name by which everybody in the pool will know the lab
        #[arg(value_parser = partner_name)]
        lab: String,
        /// The lifetime of the invitation
        #[arg(long, default_value = "1d", value_name = "SPAN")]
        ttl: Span,
        /// Invite a lab that has started afresh with a new key under its old name
        #[arg(long)]
        replace: bool,
    },
    /// Leave the pool
    ///
    /// Your lab's workloads stop on the pool's machines, and the other labs' workloads stop on yours. Everybody can
    /// still export their data.
    Leave {
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Vote to remove another lab, or withdraw its unused invitation
    ///
    /// The lab is removed once more than half of the other labs have run this command.
    Remove {
        /// The lab's name
        #[arg(add = complete::partners())]
        lab: String,
        /// The lab's node has vanished: remove it after three days even if too few labs vote, unless the node returns
        #[arg(long, conflicts_with = "at_once")]
        absent: bool,
        /// The lab's key was stolen: end its contracts at once, and block the key
        #[arg(long)]
        at_once: bool,
        /// Don't ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// Runs `tombolo pool`.
pub(crate) async fn pool(global: &Global, PoolArgs { pool: name, command }: PoolArgs) -> anyhow::Result<()> {
    match command.unwrap_or(PoolCommand::Show) {
        PoolCommand::Show => show(global, name.as_deref()).await,
        PoolCommand::Create(args) => {
            // Without a running node, `lend` creates or starts one.
            if let Ok(client) = global.client()
                && let Ok(status) = status(&client).await
            {
                check_is_in_charge(&client, &status).await?;
            }
            lend::lend(global, (*args).into()).await
        }
        PoolCommand::Invite { lab, ttl, replace } => {
            let pool = to_change(&global.client()?, name.as_deref()).await?;
            lend::lend(global, LendArgs::invitation(pool.id.to_string(), lab, ttl, replace)).await
        }
        PoolCommand::Leave { yes } => leave(global, name.as_deref(), yes).await,
        PoolCommand::Remove { lab, absent, at_once, yes } => {
            let removal = ProposeBody::RemoveMember { member: lab.clone(), at_once, absent, lasts: None };
            remove(global, name.as_deref(), &lab, &removal, yes).await
        }
    }
}

/// Runs `tombolo machines`.
pub(crate) async fn machines(global: &Global, args: &TableArgs) -> anyhow::Result<()> {
    if tables::is_cut_off(&status(&global.client()?).await?) {
        terminal::eprint_line(
            "note: your lab's supernode isn't connected, so you can't use the machines of other labs now",
        );
    }
    tables::show(global, &tables::MACHINES, args).await
}

async fn show(global: &Global, name: Option<&str>) -> anyhow::Result<()> {
    let client = global.client()?;
    let pools = matching(&client, name).await?;
    if global.json() {
        return terminal::print_json(&pools);
    }
    if pools.is_empty() {
        return Ok(terminal::print_line(&no_pool(&client).await?)?);
    }
    for pool in &pools {
        terminal::print_line(&format!("{HEADING}pool {}{HEADING:#}", pool.name.cell()))?;
        tables::print(&tables::LABS, &pool.labs)?;
        pools::news(pool).iter().try_for_each(|line| terminal::print_line(line))?;
    }
    Ok(terminal::print_line(&format!("`{}` lists the machines that you can use", global.command("tombolo machines")))?)
}

/// Returns this lab's pools, or only the one with this name.
async fn matching(client: &Client, name: Option<&str>) -> anyhow::Result<Vec<Pool>> {
    let mut pools: Vec<Pool> = client.read(routes::pools()).await?;
    let Some(name) = name.filter(|_| !pools.is_empty()) else { return Ok(pools) };
    let names = names(&pools);
    pools.retain(|pool| pool::is_meant(pool, name));
    ensure!(!pools.is_empty(), "your lab isn't in a pool called '{name}': choose from {names}");
    Ok(pools)
}

fn names(pools: &[Pool]) -> String {
    listed(&pools.iter().map(|pool| pool.name.clone()).collect::<Vec<_>>())
}

async fn status(client: &Client) -> anyhow::Result<Status> {
    client.read(routes::status()).await?.pop().context("the daemon did not report its status")
}

/// Explains why there is no pool to show.
async fn no_pool(client: &Client) -> anyhow::Result<String> {
    if tables::is_cut_off(&status(client).await?) {
        bail!("only your lab's supernode knows its pools, and it isn't connected: run `tombolo doctor`");
    }
    Ok("your lab isn't in a pool: create one with `tombolo pool create NAME`, or ask a pool's founder for an invitation"
        .to_owned())
}

/// Returns the pool that a change concerns, if this node may make it.
async fn to_change(client: &Client, name: Option<&str>) -> anyhow::Result<Pool> {
    let mut pools = matching(client, name).await?;
    if pools.len() > 1 {
        return Err(
            WrongUsage(format!("your lab is in several pools: choose one of {} with --pool", names(&pools))).into()
        );
    }
    let Some(pool) = pools.pop() else { bail!(no_pool(client).await?) };
    check_is_in_charge(client, &status(client).await?).await?;
    Ok(pool)
}

/// Refuses a change at a member of a domain that has a supernode.
async fn check_is_in_charge(client: &Client, status: &Status) -> anyhow::Result<()> {
    if status.role != Some(NodeRole::Supernode)
        && let Some(supernode) = status.supernodes.first()
    {
        client.learn_names().await;
        bail!("only your lab's supernode can change its pools: run this command on {}", short_node_id(&supernode.node));
    }
    Ok(())
}

fn confirm(question: &str) -> anyhow::Result<()> {
    ensure!(io::stdin().is_terminal() && io::stderr().is_terminal(), "nothing was changed: to go ahead, add --yes");
    ensure!(terminal::confirm(question)?, "nothing was changed");
    Ok(())
}

async fn propose(client: &Client, pool: &Pool, body: &ProposeBody) -> anyhow::Result<Reply<Proposed>> {
    client.post(routes::proposals(pool.id), body).await
}

async fn leave(global: &Global, name: Option<&str>, is_confirmed: bool) -> anyhow::Result<()> {
    let client = global.client()?;
    let pool = to_change(&client, name).await?;
    let name = pool.name.cell();
    ensure!(
        pool.is_member,
        "your lab hasn't been admitted to pool {name} yet: leave once `tombolo pool` lists it as online"
    );
    print_notes(global, &consequences(&client, LabAction::Leave, None, Some(&pool.id.to_string())).await?);
    if !is_confirmed {
        confirm("Leave the pool?")?;
    }

    let member = status(&client).await?.domain.key.to_string();
    let body = ProposeBody::RemoveMember { member, at_once: false, absent: false, lasts: None };
    let response = propose(&client, &pool, &body).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    terminal::print_line(&format!("left pool {name}"))?;
    if !pool.members.is_empty() && !pool.labs.iter().any(|lab| !lab.is_own && lab.state == LabState::Online) {
        terminal::eprint_line(
            "note: no other lab is online, so keep this node running until one of them has heard of it",
        );
    }
    Ok(())
}

async fn remove(
    global: &Global,
    name: Option<&str>,
    lab: &str,
    removal: &ProposeBody,
    is_confirmed: bool,
) -> anyhow::Result<()> {
    let client = global.client()?;
    let pool = to_change(&client, name).await?;
    let name = pool.name.cell();
    let Some(found) = pool.labs.iter().find(|known| known.name == lab) else {
        bail!("pool {name} has no lab called '{}': choose from {}", lab.cell(), listed(&pool.members));
    };
    ensure!(!found.is_own, "{lab} is your own lab: run `{}`", global.command("tombolo pool leave"));
    if found.state == LabState::Invited {
        return pool::uninvite(global, &pool.id.to_string(), lab).await;
    }
    let is_absent = matches!(removal, ProposeBody::RemoveMember { absent: true, .. });
    let action = if is_absent { LabAction::RemoveAbsent } else { LabAction::Remove };
    print_notes(global, &consequences(&client, action, Some(lab), Some(&pool.id.to_string())).await?);
    if !is_confirmed {
        confirm(&format!("Vote to remove {lab}?"))?;
    }

    // A removal for absence has rules of its own, so it can't join an ordinary one.
    let response = match pool.removals.iter().find(|open| open.lab == lab && (open.can_vote || !is_absent)) {
        Some(open) => {
            ensure!(
                open.can_vote,
                "your lab has already voted on removing {lab}: wait for {}",
                listed(&open.waits_for)
            );

            client.post(routes::vote(open.proposal), &VoteBody { decision: true, remark: String::new() }).await?
        }
        None => propose(&client, &pool, removal).await?,
    };
    if global.json() {
        return terminal::print_json(&response);
    }
    let is_member = pool::find(&client, &pool.id.to_string()).await?.members.iter().any(|member| member == lab);
    Ok(terminal::print_line(&match (is_member, is_absent) {
        (false, _) => format!("removed {lab} from pool {name}"),
        (true, false) => format!(
            "voted to remove {lab}, which takes effect once more than half of the other labs have run `tombolo pool \
             remove {lab}`"
        ),
        (true, true) => format!(
            "voted to remove {lab}, which takes effect in three days unless its node returns or a lab objects: keep \
             this node running"
        ),
    })?)
}
