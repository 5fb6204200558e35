//! `tombolo domain …`: join tokens and members.

use clap::Subcommand;
use client::{intents::is_live, routes, text::full_name};
use daemon::api::schema::{InviteBody, Invited, Removed, RevokeBody};
use kernel::Span;
use rear_proto::{membership::Role, user::UserName};

use crate::{
    cells::Cell,
    cli::{
        Global, RoleArg, TableArgs,
        arguments::complete,
        output::{
            response::{self, Invitation},
            tables,
        },
    },
    terminal,
};

const USUAL_TTL: Span = Span::secs(3600);
/// The longest lifetime that nodes allow by default, since a cluster's nodes join with the same token for weeks.
const TEMPORARY_TTL: Span = Span::secs(30 * 86_400);

#[derive(Debug, Subcommand)]
pub(crate) enum DomainCommand {
    /// Print a token that lets one node join this domain
    Invite {
        /// The new node's role
        #[arg(long, default_value = "node")]
        role: RoleArg,
        /// The user who owns the new node. The node's workloads count as this user's for resource limits, usage
        /// reports, and taking turns on busy machines
        #[arg(long, value_name = "NAME")]
        user: Option<UserName>,
        /// The token's lifetime [default: 1h, or 30d with --temporary]
        #[arg(long, value_name = "SPAN")]
        ttl: Option<Span>,
        /// Let any number of temporary nodes join, for `tombolo slurm`. Their membership ends with the token
        #[arg(long, conflicts_with = "role")]
        temporary: bool,
    },
    /// Withdraw the invitations for temporary nodes, and remove those nodes
    Revoke {
        /// Only withdraw the invitations of this user
        #[arg(long, value_name = "NAME")]
        user: Option<UserName>,
    },
    /// List the members of this domain that are known to this node
    Members(TableArgs),
    /// Remove a node from the domain: its connections close and its contracts end
    Remove {
        /// The node's id, or a prefix or suffix of it
        #[arg(add = complete::members())]
        node: String,
    },
}

/// Parses the name of a new domain; refuses names that `tombolo run` could not read later.
pub(crate) fn name(text: &str) -> Result<String, String> {
    rear_proto::limits::domain_name(text).map_err(|refusal| refusal.text())?;
    Ok(text.to_owned())
}

/// Runs `tombolo domain …`.
pub(crate) async fn domain(global: &Global, command: DomainCommand) -> anyhow::Result<()> {
    match command {
        DomainCommand::Invite { role, user, ttl, temporary } => invite(global, role.into(), user, ttl, temporary).await,
        DomainCommand::Revoke { user } => {
            let response = global.client()?.post(routes::revoke(), &RevokeBody { user }).await?;
            response::print_confirmation(global, &response, "withdrew the invitations, and removed the temporary nodes")
        }
        DomainCommand::Members(table) => tables::show(global, &tables::MEMBERS, &table).await,
        DomainCommand::Remove { node } => remove(global, &node).await,
    }
}

/// Prints a token.
async fn invite(
    global: &Global,
    role: Role,
    user: Option<UserName>,
    ttl: Option<Span>,
    temporary: bool,
) -> anyhow::Result<()> {
    let ttl = ttl.unwrap_or(if temporary { TEMPORARY_TTL } else { USUAL_TTL });
    let body = InviteBody { role: Some(role), ttl: Some(ttl), user, temporary };
    let response = global.client()?.post(routes::invite_node(), &body).await?;
    let Invited { token, command, warning, .. } = response::read(&response)?;
    if temporary {
        let command = Some(format!("(umask 077; echo {token} >~/tombolo-invitation)"));
        let place = format!("on the cluster's login machine, and then `tombolo slurm auto`; it is valid for {ttl}");
        return Invitation { token, command, warning, place }.print(global, &response);
    }
    // Unlike `init`, `join` asks before it offers the machine, which may be somebody's laptop.
    let command = if role == Role::Node { Some(format!("tombolo join {token}")) } else { command };
    let invitation = Invitation { token, command, warning, place: format!("on the other machine within {ttl}") };
    invitation.print(global, &response)
}

/// Removes a member.
async fn remove(global: &Global, node: &str) -> anyhow::Result<()> {
    let client = global.client()?;
    let members = client.read(routes::members()).await?;
    let response = client.delete(routes::member(node)).await?;
    if global.json() {
        return Ok(terminal::print_line(&response.to_string())?);
    }
    let Removed { node, .. } = response::read(&response)?;
    terminal::print_line(&format!("removed {} from the domain", node.cell()))?;
    let Some(user) = members.iter().find(|member| member.node == node).and_then(|member| member.user) else {
        return Ok(());
    };
    let mut intents = client.read(routes::intents()).await?;
    intents.retain(|intent| intent.user == Some(user) && is_live(intent));
    if !intents.is_empty() {
        let names: Vec<_> = intents.iter().map(full_name).collect();
        terminal::eprint_line(&format!("note: {user}'s workloads on this node keep running: {}", names.join(", ")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_has_a_name_that_every_node_can_read() {
        for good in ["home", "Alpha Telecom", "თბილისი", &"a".repeat(256)] {
            assert_eq!(name(good).as_deref(), Ok(good));
        }
        for (bad, reason) in [("", "empty"), ("one\ntwo", "control characters"), (&"a".repeat(257), "the limit is 256")]
        {
            assert!(name(bad).is_err_and(|error| error.contains(reason)), "{bad}");
        }
    }
}
