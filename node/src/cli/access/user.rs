//! `tombolo user`: the people who share a node, and their limits.

use clap::Subcommand;
use client::routes;
use daemon::api::schema::{User, UserRemoved};
use rear_proto::user::UserName;
use worker::command::quoted;

use crate::{
    cells::{Cell as _, count, listed, size},
    cli::{
        Global,
        arguments::amounts::LimitArgs,
        output::{
            response,
            tables::{self, LabTableArgs},
        },
    },
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List the users, with their limits and what they have reserved
    ///
    /// KEPT counts the workloads that are active or have data or unfetched results, and UNFETCHED is the size of those
    /// results. A member of a lab shows the users of the lab's node.
    List(LabTableArgs),
    /// Limit how much a user's workloads can reserve at once
    ///
    /// The limits for resources that you don't specify stay unchanged.
    Limit {
        /// The user's name
        name: UserName,
        #[command(flatten)]
        limit: LimitArgs,
    },
    /// Remove a user's nodes, tokens, invitations and limit
    ///
    /// The user's workloads, results and folders stay, and this command says how to delete them. Removed nodes can't
    /// rejoin.
    Remove {
        /// The user's name
        name: UserName,
    },
}

/// Runs `tombolo user …`.
pub(crate) async fn user(global: &Global, command: UserCommand) -> anyhow::Result<()> {
    match command {
        UserCommand::List(args) => tables::show_with_lab(global, &tables::USERS, &args).await,
        UserCommand::Limit { name, limit } => {
            let client = global.client()?;
            let known: Vec<User> = client.read(routes::users().with_query("here", true)).await?;
            let path = routes::user_limit(name.as_str());
            let changed = client.post(path, &limit.body()).await?;
            if known.iter().all(|user| user.name != name) {
                terminal::eprint_line(&format!(
                    "note: '{name}' is a new user: if you meant an existing one, check the name with `tombolo user \
                     list`"
                ));
            }
            if global.json() {
                return terminal::print_json(&changed);
            }
            tables::print(&tables::USERS, &[response::read(&changed)?])
        }
        UserCommand::Remove { name } => {
            let reply = global.client()?.delete(routes::remove_user(name)).await?;
            response::print_response(global, &reply, |removed: UserRemoved| describe_removal(global, &removed))
        }
    }
}

fn describe_removal(global: &Global, removed: &UserRemoved) -> String {
    let UserRemoved { name, nodes, tokens, invitations, had_limit, workloads, results, folders } = removed;
    let mut parts = Vec::new();
    for (number, noun) in [(nodes.len(), "node"), (tokens.len(), "token"), (*invitations, "invitation")] {
        if number > 0 {
            parts.push(count(number, noun));
        }
    }
    if *had_limit {
        parts.push("the limit".to_owned());
    }

    let mut lines = Vec::new();
    if removed.had_access() {
        lines.push(format!("removed {name}: {}", parts.join(", ")));
    } else {
        lines.push(format!("{name} has no nodes, tokens, invitations or limit"));
    }
    // The folders come first: deleting a workload's data deletes its folders too, and `forget` refuses unknown names.
    if !folders.is_empty() {
        let arguments: Vec<_> = folders.iter().map(|folder| quoted(folder).cell()).collect();
        lines.push(format!("left {}: {}", count(folders.len(), "folder"), listed(folders)));
        let command = global.command(&format!("tombolo library forget {}", arguments.join(" ")));
        lines.push(format!("  to delete: {command}"));
    }
    if !workloads.is_empty() {
        let unfetched = if results.is_zero() {
            String::new()
        } else {
            format!(", with {} of unfetched results", size(results.to_units()))
        };
        lines.push(format!("left {}{unfetched}: {}", count(workloads.len(), "workload"), listed(workloads)));
        let command = global.command(&format!("tombolo delete --user {name} --delete-data"));
        lines.push(format!("  to stop and delete: {command}"));
    }
    lines.join("\n")
}
