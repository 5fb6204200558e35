//! `tombolo token`: tokens with limited rights for the API.

use clap::Subcommand;
use client::routes;
use daemon::api::schema::{NewToken, Revoked, Scope, TokenBody};
use kernel::Span;
use rear_proto::user::UserName;

use crate::{
    cells::Cell,
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{response, tables},
    },
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create an API token for another person or program
    Create {
        /// A name that identifies the token
        name: String,
        /// The token's permissions: `read` to view the node's state, `operate` to also run workloads, or `admin` for
        /// everything
        #[arg(long, default_value = "read")]
        scope: Scope,
        /// Restrict the token to this user's own workloads
        #[arg(long, value_name = "NAME")]
        user: Option<UserName>,
        /// How long the token stays valid
        #[arg(long, value_name = "SPAN", default_value = "90d")]
        ttl: Span,
    },
    /// List the API tokens
    List(TableArgs),
    /// Revoke an API token
    Revoke {
        /// The name of the token
        #[arg(add = complete::tokens())]
        name: String,
    },
}

/// Runs `tombolo token …`.
pub(crate) async fn token(global: &Global, command: TokenCommand) -> anyhow::Result<()> {
    match command {
        TokenCommand::Create { name, user, scope, ttl } => {
            let body = TokenBody { name, user, scope, ttl: Some(ttl) };
            let client = global.client()?;
            let created = client.post(routes::create_token(), &body).await?;
            if global.json() {
                return Ok(terminal::print_line(&created.to_string())?);
            }
            let NewToken { token, .. } = response::read(&created)?;
            terminal::eprint_line("use it as TOMBOLO_TOKEN, or in a header: Authorization: Bearer TOKEN");
            terminal::eprint_line(&match user {
                Some(user) => format!("{user} also needs the node's address: TOMBOLO_API={}", client.address()),
                None => format!("other users also need the node's address: --api {}", client.address()),
            });
            Ok(terminal::print_line(&token)?)
        }
        TokenCommand::List(table) => tables::show(global, &tables::TOKENS, &table).await,
        TokenCommand::Revoke { name } => {
            let revoked = global.client()?.delete(routes::token(&name)).await?;
            response::print_response(global, &revoked, describe_revoked)
        }
    }
}

fn describe_revoked(Revoked { name, user, intents, .. }: Revoked) -> String {
    let revoked = format!("revoked {}", name.cell());
    match (user, intents.first()) {
        (None, _) => revoked,
        (Some(user), None) => format!("{revoked}\n{user} has no active workloads"),
        (Some(user), Some(first)) => format!(
            "{revoked}\n{user}'s workloads keep running: {}\nto end one: tombolo delete {}",
            intents.join(", ").cell(),
            first.cell()
        ),
    }
}
