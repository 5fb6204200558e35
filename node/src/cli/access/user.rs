//! `tombolo user`: the people who share a node, and their limits.

use clap::Subcommand;
use client::routes;
use daemon::api::schema::User;
use rear_proto::user::UserName;

use crate::{
    cli::{
        Global, TableArgs,
        arguments::amounts::LimitArgs,
        output::{response, tables},
    },
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List the users, with their limits and what they have reserved
    List(TableArgs),
    /// Limit how much a user's workloads can reserve at once
    ///
    /// The limits for resources that you don't specify stay unchanged.
    Limit {
        /// The user's name
        name: UserName,
        #[command(flatten)]
        limit: LimitArgs,
    },
}

/// Runs `tombolo user …`.
pub(crate) async fn user(global: &Global, command: UserCommand) -> anyhow::Result<()> {
    match command {
        UserCommand::List(table) => tables::show(global, &tables::USERS, &table).await,
        UserCommand::Limit { name, limit } => {
            let client = global.client()?;
            let known: Vec<User> = client.read(routes::users()).await?;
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
    }
}
