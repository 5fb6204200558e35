//! `tombolo federator …` and `tombolo zone …`: the domain's description of itself, its zones, and those of its
//! partners.

use clap::{Args, Subcommand};
use client::routes::{self, Post, Route};
use daemon::api::schema::{Done, FederationShareBody, FederatorBody, PartnerBody, Secret, ShareBody, ZoneBody};

use crate::{
    cli::{
        Global, TableArgs,
        arguments::{amounts, complete},
        output::{
            response::{self, print_confirmation},
            tables,
        },
    },
    exit::WrongUsage,
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum FederatorCommand {
    /// Show the details that partners see about this domain, such as its operator and country
    Show,
    /// Set the details that partners see about this domain, and notify them of the change
    Set(FederatorArgs),
    /// Create a secret that other operators need to add this domain as a partner; the previous secret stops working
    Secret,
    /// Delete the details saved by `federator set`; all partners must be removed first
    Delete,
}

#[derive(Debug, Args)]
pub(crate) struct FederatorArgs {
    /// The operator's name
    #[arg(long, value_name = "NAME")]
    operator: Option<String>,
    /// The operator's country as a two-letter code, such as IT
    #[arg(long, value_name = "CODE")]
    country: Option<String>,
    /// The mobile country code: three digits
    #[arg(long, value_name = "DIGITS")]
    mcc: Option<String>,
    /// A mobile network code: two or three digits; may be repeated
    #[arg(long, value_name = "DIGITS")]
    mnc: Vec<String>,
    /// The URL of a telecom operator's locator service; Tombolo passes it on to partners, but doesn't use it
    #[arg(long, value_name = "URL")]
    locator: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ZoneCommand {
    /// List your zones and the partners that use them, as well as the zones that partners share with you
    List(TableArgs),
    /// Create a zone, a named set of this domain's nodes that can be shared
    Create(CreateArgs),
    /// Delete a zone; you must stop sharing it first
    Delete {
        /// The zone's name
        #[arg(add = complete::zones())]
        zone: String,
    },
    /// Take over the zones and partners of a supernode that was removed from the domain. Each zone stays unavailable to
    /// partners until all nodes in the zone know that the supernode was removed
    TakeOver {
        /// The removed supernode's id
        node: String,
    },
    /// Share a zone with a partner or a federation (a group of domains), optionally with a resource limit
    Share {
        /// The zone's name
        #[arg(add = complete::zones(), required_unless_present = "all")]
        zone: Option<String>,
        /// Share all current and future zones; --limit applies to each zone separately
        #[arg(long, conflicts_with_all = ["zone", "guaranteed"])]
        all: bool,
        /// The partner's name
        #[arg(add = complete::partners(), long, value_name = "NAME", required_unless_present = "federation")]
        partner: Option<String>,
        /// Share the zone with every current or future member of this federation that is also your partner. Members
        /// don't need to register the zone, and --limit applies to each member separately
        #[arg(add = complete::federations(), long, value_name = "NAME", conflicts_with_all = ["partner", "all", "guaranteed"])]
        federation: Option<String>,
        /// The partner's limit in this zone, such as cpu=8,memory=16Gi, or none [default: unchanged, initially none]
        #[arg(long, value_name = "AMOUNTS")]
        limit: Option<String>,
        /// Resources reserved for this partner that other partners can't take, such as cpu=2, or none [default:
        /// unchanged, initially none]
        #[arg(long, value_name = "AMOUNTS")]
        guaranteed: Option<String>,
    },
    /// Stop sharing a zone; the partner must run `zone deregister` first
    Unshare {
        /// The zone's name
        #[arg(add = complete::zones(), required_unless_present = "all")]
        zone: Option<String>,
        /// Stop sharing all current and future zones
        #[arg(long, conflicts_with = "zone")]
        all: bool,
        /// The partner's name
        #[arg(add = complete::partners(), long, value_name = "NAME", required_unless_present = "federation")]
        partner: Option<String>,
        /// Stop sharing the zone with this federation immediately; existing workloads keep running
        #[arg(add = complete::federations(), long, value_name = "NAME", conflicts_with_all = ["partner", "all"])]
        federation: Option<String>,
    },
    /// Register a partner's zone, so that searches include its offers
    Register(PartnerZoneArgs),
    /// Stop using a partner's zone; fails if your workloads are still running there
    Deregister(PartnerZoneArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PartnerZoneArgs {
    /// The zone's name
    #[arg(add = complete::zones())]
    zone: String,
    /// The partner's name
    #[arg(add = complete::partners(), long, value_name = "NAME")]
    partner: String,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// The zone's name: 8 to 32 letters, digits, '-' or '_', starting and ending with a letter or digit
    zone: String,
    /// The id of a node in the zone; may be repeated
    #[arg(long, value_name = "NODE")]
    node: Vec<String>,
    /// Include all current and future nodes whose offers have this property
    #[arg(long, value_name = "NAME=VALUE", conflicts_with = "node")]
    label: Option<String>,
    /// The coordinates, such as 45.0703,7.6869
    #[arg(long, value_name = "LAT,LONG", allow_hyphen_values = true)]
    geolocation: Option<String>,
    /// The city
    #[arg(long)]
    city: Option<String>,
    /// The state or region
    #[arg(long)]
    region: Option<String>,
    /// The part of the city
    #[arg(long)]
    locality: Option<String>,
    /// The country as a two-letter code
    #[arg(long, value_name = "CODE")]
    country: Option<String>,
}

pub(crate) async fn federator(global: &Global, command: FederatorCommand) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = match command {
        FederatorCommand::Show => client.get(routes::federator()).await?,
        FederatorCommand::Set(FederatorArgs { operator, country, mcc, mnc, locator }) => {
            let mnc = Some(mnc).filter(|mnc| !mnc.is_empty());
            client.put(routes::set_federator(), &FederatorBody { operator, country, mcc, mnc, locator }).await?.json
        }
        FederatorCommand::Secret => {
            let response = client.post_empty(routes::federator_secret()).await?;
            return response::print_response(global, &response, |Secret { secret }| secret);
        }
        FederatorCommand::Delete => {
            let response = client.delete(routes::delete_federator()).await?;
            return print_confirmation(global, &response, "deleted this domain's description");
        }
    };
    if global.json() {
        return terminal::print_json(&response);
    }
    tables::print(&tables::FEDERATOR, &[response::read(&response)?])
}

pub(crate) async fn zone(global: &Global, command: ZoneCommand) -> anyhow::Result<()> {
    match command {
        ZoneCommand::List(table) => tables::show(global, &tables::ZONES, &table).await,
        ZoneCommand::Create(CreateArgs { zone, node, label, geolocation, city, region, locality, country }) => {
            let what = format!("created zone {zone}");
            let body = ZoneBody { id: zone, nodes: node, label, geolocation, city, state: region, locality, country };
            let response = global.client()?.post(routes::create_zone(), &body).await?;
            print_confirmation(global, &response, &what)
        }
        ZoneCommand::Delete { zone } => {
            let response = global.client()?.delete(routes::zone(&zone)).await?;
            print_confirmation(global, &response, &format!("deleted zone {zone}"))
        }
        ZoneCommand::TakeOver { node } => {
            let response = global.client()?.post_empty(routes::take_over(&node)).await?;
            print_confirmation(global, &response, &format!("took over the zones and partners of {node}"))
        }
        ZoneCommand::Share { zone: Some(zone), federation: Some(federation), limit, .. } => {
            let body = FederationShareBody { limit: limit.as_deref().map(amounts::list).transpose()? };
            let response = global.client()?.put(routes::share_with_federation(&zone, &federation), &body).await?;
            print_confirmation(global, &response, &format!("shared zone {zone} with federation {federation}"))
        }
        ZoneCommand::Unshare { zone: Some(zone), federation: Some(federation), .. } => {
            let response = global.client()?.delete(routes::unshare_from_federation(&zone, &federation)).await?;
            print_confirmation(global, &response, &format!("stopped sharing zone {zone} with federation {federation}"))
        }
        ZoneCommand::Share { partner: None, .. } | ZoneCommand::Unshare { partner: None, .. } => {
            Err(WrongUsage("specify --partner, or a zone and --federation".to_owned()).into())
        }
        ZoneCommand::Share { zone, partner: Some(partner), limit, guaranteed, .. } => {
            let what = format!("shared {} with {partner}", name_or_all(zone.as_deref()));
            let limit = limit.as_deref().map(amounts::list).transpose()?;
            let guaranteed = guaranteed.as_deref().map(amounts::list).transpose()?;
            let body = ShareBody { partner, limit, guaranteed };
            let response =
                global.client()?.post(zone.map_or_else(routes::share_zones, routes::share_zone), &body).await?;
            print_confirmation(global, &response, &what)
        }
        ZoneCommand::Unshare { zone, partner: Some(partner), .. } => {
            let what = format!("stopped sharing {} with {partner}", name_or_all(zone.as_deref()));
            let path = zone.map_or_else(routes::unshare_zones, routes::unshare_zone);
            let response = global.client()?.post(path, &PartnerBody { partner }).await?;
            print_confirmation(global, &response, &what)
        }
        ZoneCommand::Register(of) => post_for_zone(global, of, routes::register_zone, "registered").await,
        ZoneCommand::Deregister(of) => post_for_zone(global, of, routes::deregister_zone, "deregistered").await,
    }
}

fn name_or_all(zone: Option<&str>) -> String {
    zone.map_or_else(|| "all current and future zones".to_owned(), |zone| format!("zone {zone}"))
}

/// Posts a request that concerns a zone and a partner.
async fn post_for_zone(
    global: &Global,
    PartnerZoneArgs { zone, partner }: PartnerZoneArgs,
    route: fn(String) -> Route<Post<PartnerBody>, Done>,
    done: &str,
) -> anyhow::Result<()> {
    let what = format!("{done} zone {zone} of {partner}");
    let response = global.client()?.post(route(zone), &PartnerBody { partner }).await?;
    print_confirmation(global, &response, &what)
}
