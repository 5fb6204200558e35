//! `tombolo partner …`: partner domains, and tokens that invite them.

use clap::{Args, Subcommand};
use client::{
    Client,
    routes::{self, Post, Route},
};
use daemon::api::schema::{
    AcceptBody, ApproveBody, CertificateBody, Consequences, Done, LabAction, Obstacle, OwnFederator, Partner,
    PartnerInviteBody, PartnerInvited, PartnerRemoved, PlanBody, Pong, RequestBody, SecretBody,
};
use kernel::Span;
use rear_proto::partner::PartnerToken;

use crate::{
    cells::Cell,
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{
            response::{self, Invitation, print_confirmation},
            tables,
        },
    },
    exit::WrongUsage,
    terminal::{self, GOOD},
};

#[derive(Debug, Subcommand)]
pub(crate) enum PartnerCommand {
    /// Print a single-use token that lets another domain become a partner
    Invite {
        /// Your name for the other domain: lower-case letters, digits and hyphens
        #[arg(long, value_name = "NAME")]
        name: String,
        /// The token's lifetime
        #[arg(long, default_value = "1h", value_name = "SPAN")]
        ttl: Span,
    },
    /// Accept another domain's invitation to become partners, and wait for that domain to confirm
    Accept {
        /// The token that the other domain created with `tombolo partner invite`
        token: String,
        /// Your name for the other domain: lower-case letters, digits and hyphens
        #[arg(long, value_name = "NAME")]
        name: String,
    },
    /// List the partners that this node knows
    List(TableArgs),
    /// Cut a partner off from this domain's machines: it can't start workloads, or reach those that it has, or their data.
    /// They keep running until their contracts expire
    Suspend {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// Give a suspended partner its access back. It then carries out any deletions that its users have asked for meanwhile
    Resume {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// Request a partnership without an invitation; the other domain's operator must approve the request
    Request(RequestArgs),
    /// List the domains that have asked to become partners
    Requests(TableArgs),
    /// Accept a domain that asked to become a partner
    Approve {
        /// The domain's name, or the start of its federation id
        domain: String,
        /// Your name for the domain
        #[arg(long, value_name = "NAME")]
        name: String,
    },
    /// Reject a domain that asked to become a partner
    Reject {
        /// The domain's name, or the start of its federation id
        domain: String,
    },
    /// List the domains that your partners have told you about
    Known(TableArgs),
    /// Ping a partner, and show the details that it publishes about itself
    Ping {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// Add a partner using the details that its operator gave you, and get access to its zones; waits until that
    /// operator has also added your domain
    Add(PlanArgs),
    /// Save the details of a future partner, without contacting the other domain
    Plan(PlanArgs),
    /// Accept a partner's new certificate, after its operator has confirmed the fingerprint; only for partners that
    /// connect over HTTP
    Certificate {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
        /// The certificate's SHA-256 fingerprint
        fingerprint: String,
    },
    /// Replace the secret that you saved with `partner plan`, or the API key of a partner that connects over HTTP
    Secret {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
        /// The new secret or API key
        #[arg(long, value_name = "SECRET")]
        secret: String,
    },
    /// Request access to a partner's zones; `invite` and `accept` do this automatically
    Register {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// Give up access to a partner's zones; run `zone deregister` for each zone first
    Deregister {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// List the steps that end a partnership, in order
    LeavePlan {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
    },
    /// Remove a partner and end all contracts with it. First end any loan between you. If either domain still uses a
    /// zone of the other, it must also run `zone deregister` first
    Remove {
        /// Your name for the partner
        #[arg(add = complete::partners())]
        name: String,
        /// Remove the partner without waiting for either side to run `zone deregister`; the partner finds out when it
        /// reconnects
        #[arg(long)]
        force_local: bool,
    },
}

/// Details of another domain, as given by its operator.
#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// Your name for the partner
    #[arg(add = complete::partners())]
    name: String,
    /// The other domain's federation id, which its operator can find with `tombolo federator show`
    #[arg(long, value_name = "ID")]
    id: String,
    /// A supernode's address, such as /ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…; for a partner that connects over
    /// HTTP, its gateway and certificate fingerprint: <https://HOST:PORT#FINGERPRINT>
    #[arg(long, value_name = "ADDRESS")]
    address: String,
    /// The secret that the other operator got from `tombolo federator secret`; for a partner that connects over HTTP,
    /// its API key
    #[arg(long, value_name = "SECRET")]
    secret: String,
}

/// A domain to ask for a partnership.
#[derive(Debug, Args)]
pub(crate) struct RequestArgs {
    /// Your name for the domain
    name: String,
    /// The other domain's federation id, which its operator can find with `tombolo federator show`
    #[arg(long, value_name = "ID")]
    id: String,
    /// A supernode's address, such as /ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…
    #[arg(long, value_name = "MULTIADDR")]
    address: String,
    /// A message to the domain's operator
    #[arg(long, default_value = "", value_name = "TEXT")]
    message: String,
}

/// Runs `tombolo partner …`.
pub(crate) async fn partner(global: &Global, command: PartnerCommand) -> anyhow::Result<()> {
    match command {
        PartnerCommand::Invite { name, ttl } => invite(global, name, ttl).await,
        PartnerCommand::Accept { token, name } => accept(global, &token, name).await,
        PartnerCommand::List(table) => tables::show(global, &tables::PARTNERS, &table).await,
        PartnerCommand::Suspend { name } => suspend(global, &name).await,
        PartnerCommand::Resume { name } => switch(global, routes::resume_partner(&name), "resumed").await,
        PartnerCommand::Request(args) => request(global, args).await,
        PartnerCommand::Requests(table) => tables::show(global, &tables::REQUESTS, &table).await,
        PartnerCommand::Approve { domain, name } => approve(global, &domain, name).await,
        PartnerCommand::Reject { domain } => reject(global, &domain).await,
        PartnerCommand::Known(table) => tables::show(global, &tables::KNOWN, &table).await,
        PartnerCommand::Ping { name } => ping(global, &name).await,
        PartnerCommand::Add(args) => plan(global, args, true).await,
        PartnerCommand::Plan(args) => plan(global, args, false).await,
        PartnerCommand::Certificate { name, fingerprint } => certificate(global, &name, fingerprint).await,
        PartnerCommand::Secret { name, secret } => replace_secret(global, &name, secret).await,
        PartnerCommand::Register { name } => {
            change_registration(global, &name, routes::register_partner(&name), "registered with").await
        }
        PartnerCommand::Deregister { name } => {
            change_registration(global, &name, routes::deregister_partner(&name), "deregistered from").await
        }
        PartnerCommand::LeavePlan { name } => leave_plan(global, &name).await,
        PartnerCommand::Remove { name, force_local } => remove(global, &name, force_local).await,
    }
}

/// Asks a domain to become a partner.
async fn request(global: &Global, args: RequestArgs) -> anyhow::Result<()> {
    let RequestArgs { name, id, address, message } = args;
    let body = RequestBody { name: name.clone(), federation_id: id, address, message };
    let response = global.client()?.post(routes::request_partner(), &body).await?;
    response::print_response(global, &response, |Done { done, .. }| {
        if done {
            format!("partner {name} added")
        } else {
            format!("sent a request to {name}; it becomes a partner once its operator approves")
        }
    })
}

/// Accepts a domain that asked to become a partner.
async fn approve(global: &Global, domain: &str, name: String) -> anyhow::Result<()> {
    let what = format!("approved {domain} as partner {name}");
    let response = global.client()?.post(routes::approve_partner(domain), &ApproveBody { name }).await?;
    print_confirmation(global, &response, &what)
}

/// Rejects a domain that asked to become a partner.
async fn reject(global: &Global, domain: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(routes::reject_partner(domain)).await?;
    print_confirmation(global, &response, &format!("rejected the request of {domain}"))
}

/// Pings a partner, and prints the round-trip time and the partner's description.
async fn ping(global: &Global, name: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(routes::ping_partner(name)).await?;
    let mut described = None;
    response::print_response(global, &response, |Pong { round_trip_ms, federator }| {
        described = federator;
        format!("{name} responded after {round_trip_ms} ms")
    })?;
    match described {
        Some(federator) => tables::print(&tables::FEDERATOR, &[OwnFederator { federator, gateway: None }]),
        None => Ok(()),
    }
}

/// Prints a token for another domain.
async fn invite(global: &Global, name: String, ttl: Span) -> anyhow::Result<()> {
    let client = global.client()?;
    let notes = consequences(&client, LabAction::Invite, Some(&name), None).await?;
    let response = client.post(routes::invite_partner(), &PartnerInviteBody { name, ttl: Some(ttl) }).await?;
    print_notes(global, &notes);
    let PartnerInvited { token, command, warning, .. } = response::read(&response)?;
    let place = format!("on a supernode of the other domain within {ttl}");
    Invitation { token, command, warning, place }.print(global, &response)
}

/// Accepts an invitation, and waits for the other domain's response.
async fn accept(global: &Global, token: &str, name: String) -> anyhow::Result<()> {
    // Parse the token here, so that a typing error is reported even without a daemon.
    let token: PartnerToken = token.parse().map_err(|error| WrongUsage(format!("{error}")))?;
    let body = AcceptBody { token: token.to_string(), name };
    let response = global.client()?.post(routes::accept_partner(), &body).await?;
    response::print_response(global, &response, |partner| describe_change(&partner, "added"))
}

/// Suspends a partner, and names its workloads that still run.
async fn suspend(global: &Global, name: &str) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = client.post_empty(routes::suspend_partner(name)).await?;
    response::print_response(global, &response, |partner| describe_change(&partner, "suspended"))?;
    let Partner { name, .. } = response::read(&response)?;
    print_notes(global, &consequences(&client, LabAction::Suspend, Some(&name), None).await?);
    Ok(())
}

/// Asks the daemon what an action would mean for another lab.
pub(in crate::cli) async fn consequences(
    client: &Client,
    action: LabAction,
    lab: Option<&str>,
    pool: Option<&str>,
) -> anyhow::Result<Consequences> {
    let action = serde_json::to_value(action)?;
    let path = routes::consequences()
        .with_optional("action", action.as_str())
        .with_optional("lab", lab)
        .with_optional("pool", pool);
    client.read(path).await
}

/// Prints the daemon's sentences. A command at the end of one gets the data directory that this command was given.
pub(in crate::cli) fn print_notes(global: &Global, Consequences { notes, .. }: &Consequences) {
    for note in notes {
        let note = note.strip_suffix('`').map_or_else(|| note.clone(), |open| format!("{}`", global.command(open)));
        terminal::eprint_line(&format!("note: {}", note.cell()));
    }
}

/// Suspends or resumes a partnership.
async fn switch(global: &Global, route: Route<Post, Partner>, done: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(route).await?;
    response::print_response(global, &response, |partner| describe_change(&partner, done))
}

/// Plans a partnership with a domain, and registers with it if requested.
async fn plan(global: &Global, args: PlanArgs, register: bool) -> anyhow::Result<()> {
    let PlanArgs { name, id, address, secret } = args;
    let what = if register {
        format!("added partner {name}")
    } else {
        format!(
            "saved {name} as a planned partner, without contacting it; to register with it, run `tombolo partner \
             register {name}`"
        )
    };
    let body = PlanBody { name, federation_id: id, address, secret, register };
    let response = global.client()?.post(routes::add_partner(), &body).await?;
    print_confirmation(global, &response, &what)
}

/// Accepts another certificate of a partner.
async fn certificate(global: &Global, name: &str, fingerprint: String) -> anyhow::Result<()> {
    let response = global.client()?.put(routes::partner_certificate(name), &CertificateBody { fingerprint }).await?;
    print_confirmation(global, &response, &format!("accepted the new certificate of {name}"))
}

/// Replaces the secret of a partner.
async fn replace_secret(global: &Global, name: &str, secret: String) -> anyhow::Result<()> {
    let response = global.client()?.put(routes::partner_secret(name), &SecretBody { secret }).await?;
    print_confirmation(global, &response, &format!("replaced the secret for {name}"))
}

async fn change_registration(global: &Global, name: &str, route: Route<Post, Done>, done: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(route).await?;
    print_confirmation(global, &response, &format!("{done} {name}"))
}

/// Prints the steps that end a partnership, each with its command.
async fn leave_plan(global: &Global, name: &str) -> anyhow::Result<()> {
    let response = global.client()?.get(routes::leave_plan(name)).await?;
    response::print_response(global, &response, |obstacles: Vec<Obstacle>| {
        let steps = (1..).zip(&obstacles).map(|(number, Obstacle { what, command })| {
            let how = command.as_ref().map_or_else(|| format!("only {name} can do this step"), Cell::cell);
            format!("\n  {number}. {}\n       {how}", what.cell())
        });
        format!("steps to end the partnership with {name}, in this order:{}", steps.collect::<String>())
    })
}

/// Removes a partner.
async fn remove(global: &Global, name: &str, force: bool) -> anyhow::Result<()> {
    let client = global.client()?;
    let path = routes::partner(name).with_optional("force", force.then_some("local"));
    let response = client.delete(path).await?;
    let what = "removed";
    response::print_response(global, &response, |removed| match removed {
        PartnerRemoved::Met(partner) => describe_change(&partner, what),
        PartnerRemoved::Planned { name, .. } => format!("partner {GOOD}{}{GOOD:#} {what}", name.cell()),
    })
}

/// Returns a sentence about a partner's new state.
fn describe_change(partner: &Partner, what: &str) -> String {
    format!("partner {GOOD}{}{GOOD:#} (domain {}) {what}", partner.name.cell(), partner.domain.cell())
}
