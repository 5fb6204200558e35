//! Commands that discover, reserve and offer flavours manually.

pub(super) mod requests;
pub(super) mod usage;

use std::{
    fs, iter,
    os::unix::fs::PermissionsExt as _,
    path::{self, Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use client::{read, routes};
use daemon::api::schema::{
    AmountsBody, Deal, DiscoverBody, Discovered, ExcludedOffer, OfferBody, Rate, ReleaseBody, ReserveBody,
};
use kernel::{Quantity, Span};
use rear::offer::{Access, AccountSource, Offer};
use serde_json::Value;
use system::{home, text};

use crate::{
    cells::{Cell, count},
    cli::{
        Global, TableArgs,
        arguments::{amounts, complete},
        output::{
            response::print_response,
            tables::{self, CANDIDATES},
        },
        paths,
    },
    terminal::{self, DIM},
};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct FlavoursArgs {
    #[command(flatten)]
    table: TableArgs,
    #[command(subcommand)]
    command: Option<FlavoursCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FlavoursCommand {
    /// Add an offer of capacity (a flavour) from a YAML or JSON file
    Offer {
        /// The file; `-` reads standard input
        #[arg(value_parser = paths())]
        file: PathBuf,
    },
    /// Withdraw an offer of capacity (a flavour); existing contracts for it continue
    Withdraw {
        /// The offer's id, or a prefix of it
        #[arg(add = complete::flavours())]
        id: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct DiscoverArgs {
    /// The requirements, such as 'cpu>=2, memory>=4Gi, arch=amd64, price<=0.10EUR/h'; if omitted, all offers match
    #[arg(default_value = "")]
    selector: String,
    /// The maximum number of offers to show
    #[arg(long, default_value_t = 64)]
    limit: usize,
    /// Also list the offers that don't match, each with the filter that excluded it
    #[arg(long)]
    explain: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ReserveArgs {
    /// The offer's id as `discover` shows it, or a prefix of it
    #[arg(add = complete::offers())]
    flavour: String,
    /// The node to buy from, if the same offer is available from several nodes
    #[arg(long, value_name = "NODE")]
    provider: Option<String>,
    /// CPU cores, such as 500m
    #[arg(long, value_parser = amounts::cores)]
    cpu: Option<Quantity>,
    /// Memory, such as 64Mi
    #[arg(long, value_parser = amounts::few_bytes)]
    memory: Option<Quantity>,
    /// Maximum number of workloads
    #[arg(long, value_parser = amounts::pods)]
    pods: Option<Quantity>,
    /// Storage, such as 1Gi
    #[arg(long, value_parser = amounts::few_bytes)]
    storage: Option<Quantity>,
    /// Number of accelerators
    #[arg(long, value_parser = amounts::accelerators)]
    gpu: Option<Quantity>,
    /// Reserve the capacity without buying it; you can buy it later with `purchase`
    #[arg(long)]
    hold: bool,
    /// The duration of the contract
    #[arg(long, default_value = "1h", value_name = "SPAN")]
    term: Span,
    /// How soon you must start using the contract; otherwise it expires at no cost
    #[arg(long, default_value = "5m", value_name = "SPAN")]
    activate_within: Span,
}

/// Runs `tombolo flavours …`.
pub(crate) async fn flavours(global: &Global, args: FlavoursArgs) -> anyhow::Result<()> {
    match args {
        FlavoursArgs { table, command: None } => {
            tables::show_listing(global, &tables::FLAVOURS, daemon::Listing::Flavours, &table).await
        }
        FlavoursArgs { command: Some(FlavoursCommand::Offer { file }), .. } => offer(global, &file).await,
        FlavoursArgs { command: Some(FlavoursCommand::Withdraw { id }), .. } => withdraw(global, &id).await,
    }
}

/// Queries other nodes for flavours, and prints those that match.
pub(crate) async fn discover(global: &Global, args: DiscoverArgs) -> anyhow::Result<()> {
    let DiscoverArgs { selector, limit, explain } = args;
    let body = DiscoverBody { selector: amounts::in_selector(&selector), limit: Some(limit), explain };
    let client = global.client()?;
    let response = client.post(routes::discover(), &body).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    client.learn_names().await;
    let found: Discovered = read(&response)?;
    if global.is_verbose() {
        let selector = if body.selector.is_empty() { "none".to_owned() } else { body.selector.cell() };
        terminal::print_line(&format!("selector: {selector}"))?;
        let offers = count(found.candidates.len(), "matching offer");
        terminal::print_line(&format!("asked {} (LIST_FLAVOURS): {offers}", count(found.asked as usize, "node")))?;
    }
    if found.candidates.is_empty() {
        let asked = if found.asked == 1 { "1 node was".to_owned() } else { format!("{} nodes were", found.asked) };
        terminal::print_line(&format!("no flavour matches; {asked} asked"))?;
        let zones: Vec<daemon::api::schema::Zone> = client.read(routes::zones()).await.unwrap_or_default();
        zones.iter().filter_map(tables::registration_hint).try_for_each(|hint| terminal::print_line(&hint))?;
    } else {
        tables::print(&CANDIDATES, &found.candidates)?;
    }
    explanation_lines(&found).iter().try_for_each(|line| terminal::print_line(&format!("{DIM}{line}{DIM:#}")))?;
    Ok(())
}

/// Returns a line for each excluded candidate, for each remark, and for the number of nodes that did not respond.
fn explanation_lines(found: &Discovered) -> Vec<String> {
    let ruled_out = found.ruled_out.iter().map(|ExcludedOffer { candidate, filter, has, rejected, .. }| {
        let id = candidate.flavour.id;
        let provider = candidate.flavour.provider;
        match rejected {
            Some(reason) => format!("{id} at {provider}: rejected: {}", reason.cell()),
            None => format!("{id} at {provider}: excluded by {} (it has {})", filter.cell(), has.cell()),
        }
    });
    let remarks = found.remarks.iter().map(Cell::cell);
    let silent = (found.silent > 0).then(|| format!("{} of the queried nodes did not respond in time", found.silent));
    ruled_out.chain(remarks).chain(silent).collect()
}

/// Reserves a flavour.
pub(crate) async fn reserve(global: &Global, args: ReserveArgs) -> anyhow::Result<()> {
    let ReserveArgs { flavour, provider, cpu, memory, pods, storage, gpu, hold, term, activate_within } = args;
    let resources = AmountsBody { cpu, memory, pods, storage, gpu };
    let body = ReserveBody { flavour, provider, resources, hold, term, activate_within };
    let response = global.client()?.post(routes::reserve(), &body).await?;
    print_fields(global, &response)?;
    requests::print_order(global, &response).await
}

/// Purchases a reserved flavour.
pub(crate) async fn purchase(global: &Global, reservation: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(routes::purchase(reservation)).await?;
    print_fields(global, &response)?;
    requests::print_order(global, &response).await
}

/// Renews a contract.
pub(crate) async fn renew(global: &Global, contract: &str) -> anyhow::Result<()> {
    let response = global.client()?.post_empty(routes::renew(contract)).await?;
    print_fields(global, &response)
}

/// Ends a reservation, a contract or an allocation.
pub(crate) async fn release(global: &Global, body: ReleaseBody) -> anyhow::Result<()> {
    let response = global.client()?.post(routes::release(), &body).await?;
    if let Ok(Deal::Released { evicted, .. }) = client::read(&response) {
        evicted.iter().for_each(|eviction| {
            terminal::eprint_line(&format!("note: {}", super::lending::evict::outcome(global, eviction)))
        });
    }
    print_response(global, &response.json, |_: Value| format!("released {}", terminal::escape_controls(&body.id)))
}

/// Offers the flavour that a file describes.
async fn offer(global: &Global, file: &Path) -> anyhow::Result<()> {
    let name = text::shown(file);
    let text = text::read_or_stdin(file, text::DOCUMENT).with_context(|| format!("cannot read {name}"))?;
    // Parse as YAML 1.2, as intents are: 'NO' is a country, not a boolean. Errors don't quote the file.
    let options = serde_saphyr::options! { strict_booleans: true, coerce_quoted_scalars: true, with_snippet: false };
    let read = serde_saphyr::from_str_with_options(&text, options);
    let mut offer: Offer = read.with_context(|| format!("{name} is not a valid offer"))?;
    offer.check().with_context(|| format!("{name} is not a valid offer"))?;
    let folder = file.parent().unwrap_or_else(|| Path::new(""));
    // The daemon runs in another folder.
    offer.resolve_paths(|named| {
        let path = path::absolute(folder.join(home::expand(Path::new(named))))?;
        fs::metadata(&path).with_context(|| format!("cannot find {}, which {name} refers to", path.display()))?;
        path.to_str().map(str::to_owned).with_context(|| format!("the path {} is not valid UTF-8", path.display()))
    })?;
    if let Some(Access { account: AccountSource::Commands { create, remove }, .. }) = &offer.access {
        for program in iter::once(create).chain(remove) {
            let is_program = fs::metadata(program).is_ok_and(|file| file.permissions().mode() & 0o111 != 0);
            ensure!(is_program, "{program} is not executable: run `chmod +x {program}`");
        }
    }
    let response = global.client()?.post(routes::offer(), &OfferBody(offer)).await?;
    print_fields(global, &response)
}

/// Withdraws a flavour.
async fn withdraw(global: &Global, id: &str) -> anyhow::Result<()> {
    let response = global.client()?.delete(routes::flavour(id)).await?;
    print_fields(global, &response)
}

/// Prints the response, one line for each field.
fn print_fields(global: &Global, response: &Value) -> anyhow::Result<()> {
    if global.json() {
        return terminal::print_json(response);
    }
    for (name, value) in response.as_object().into_iter().flatten() {
        if name == "warning" {
            if let Some(text) = value.as_str() {
                terminal::eprint_line(&format!("warning: {text}"));
            }
            continue;
        }
        let value = if name == "price" { read::<Rate>(value)?.cell() } else { value.cell() };
        terminal::print_line(&format!("{name}: {value}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::{FlavourId, NodeId};
    use serde_json::json;

    use super::*;
    use daemon::api::schema::ReportedOffer;

    #[test]
    fn an_explanation_contains_all_reasons() {
        let nothing = json!({});
        let amounts = json!({ "cpu": "4", "memory": "4Gi", "pods": "8", "storage": "0" });
        let candidate: ReportedOffer = serde_json::from_value(json!({
            "id": FlavourId([3; 16]), "epoch": "1.1", "kind": "K8Slice", "owner": NodeId([7; 32]), "domain": "home",
            "provider": NodeId([7; 32]), "characteristics": amounts, "available": amounts, "policies": nothing,
            "properties": { "securityStandards": [], "tags": [], "additional": nothing },
            "price": { "amount": "0.1", "currency": "EUR", "period": "hour", "priced": ["cpu"] },
            "expiresInS": 60, "seenVia": NodeId([8; 32]), "ageS": 1,
        }))
        .unwrap();
        let out = |filter: Option<&str>, has: Option<&str>, rejected: Option<&str>| ExcludedOffer {
            candidate: candidate.clone(),
            filter: filter.map(str::to_owned),
            has: has.map(str::to_owned),
            rejected: rejected.map(str::to_owned),
        };
        let found = Discovered {
            candidates: Vec::new(),
            ruled_out: vec![out(Some("cpu>=5"), Some("4"), None), out(None, None, Some("its signature is another's"))],
            partial: false,
            silent: 2,
            asked: 3,
            remarks: vec!["domain beta says that it has nothing that fits".to_owned()],
        };
        let offer = format!("{} at {}", FlavourId([3; 16]), NodeId([7; 32]));
        let lines = [
            &format!("{offer}: excluded by cpu>=5 (it has 4)"),
            &format!("{offer}: rejected: its signature is another's"),
            "domain beta says that it has nothing that fits",
            "2 of the queried nodes did not respond in time",
        ];
        assert_eq!(explanation_lines(&found), lines);
        let found = Discovered { ruled_out: Vec::new(), remarks: Vec::new(), silent: 0, ..found };
        assert!(explanation_lines(&found).is_empty());
    }
}
