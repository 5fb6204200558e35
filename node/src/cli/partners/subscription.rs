//! `tombolo subscription …`: regular queries for partners' offers; partners keep no record of subscriptions.

use clap::{Args, Subcommand};
use client::routes;
use daemon::api::schema::{SubscribeBody, Subscription, SubscriptionChanged};
use kernel::Span;

use crate::{
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{response, tables},
    },
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum SubscriptionCommand {
    /// List the subscriptions to partners' offers, with the time and result of the latest fetch
    List(TableArgs),
    /// Subscribe to a partner's offers; by default, they are only fetched when you use `subscription run`
    Add(AddArgs),
    /// Fetch a subscription's offers now, and print how many changed
    Run {
        /// The subscription's number
        id: u64,
    },
    /// Remove a subscription
    Remove {
        /// The subscription's number
        id: u64,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// The partner's name
    #[arg(add = complete::partners())]
    partner: String,
    /// The offers to fetch, such as 'cpu>=2, location=IT' (all offers if omitted)
    #[arg(default_value = "")]
    selector: String,
    /// Fetch only the offer with this id, as `tombolo discover` shows it
    #[arg(long, value_name = "ID", conflicts_with = "selector")]
    flavour: Option<String>,
    /// Fetch at this interval, such as 30s
    #[arg(long, value_name = "SPAN", conflicts_with = "once")]
    every: Option<Span>,
    /// Fetch once, as soon as the partner responds
    #[arg(long)]
    once: bool,
    /// Fetch whole `offers`, or only their `names`
    #[arg(long, default_value = "offers", value_parser = ["names", "offers"])]
    detail: String,
}

pub(crate) async fn subscription(global: &Global, command: SubscriptionCommand) -> anyhow::Result<()> {
    match command {
        SubscriptionCommand::List(table) => tables::show(global, &tables::SUBSCRIPTIONS, &table).await,
        SubscriptionCommand::Add(AddArgs { partner, selector, flavour, every, once, detail }) => {
            let interval = match (every, once) {
                (Some(every), _) => every.to_string(),
                (None, true) => "once".to_owned(),
                (None, false) => "manual".to_owned(),
            };
            let body = SubscribeBody {
                partner: partner.clone(),
                selector,
                flavour,
                interval: Some(interval),
                detail: Some(detail),
            };
            let response = global.client()?.post(routes::subscribe(), &body).await?;
            response::print_response(global, &response, |SubscriptionChanged { id }| {
                terminal::escape_controls(&format!("created subscription {id} to {partner}"))
            })
        }
        SubscriptionCommand::Run { id } => {
            let response = global.client()?.post_empty(routes::run_subscription(id)).await?;
            response::print_response(global, &response, |Subscription { offers, last, .. }| {
                let (new, changed, vanished) =
                    last.map_or((0, 0, 0), |last| (last.new.len(), last.changed.len(), last.vanished.len()));
                format!("{offers} offers: {new} new, {changed} changed, {vanished} removed")
            })
        }
        SubscriptionCommand::Remove { id } => {
            let response = global.client()?.delete(routes::subscription(id)).await?;
            response::print_response(global, &response, |SubscriptionChanged { id }| {
                format!("removed subscription {id}")
            })
        }
    }
}
