//! `tombolo user`: the people who share a node, and their limits.

use clap::Subcommand;
use daemon::api::schema::User;
use rear_proto::user::UserName;

use crate::cli::{
    Global, TableArgs,
    arguments::amounts::LimitArgs,
    client::{Client, api_path::ApiPath, response},
    output::tables,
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
            let client = Client::find(global)?;
            let known: Vec<User> = client.read("/v1/users").await?;
            let path = ApiPath::from("/v1/users").push_name("NAME", name.as_str())?.push("limit");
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
