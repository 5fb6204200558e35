//! `tombolo scale`: changes the numbers of replicas of a live intent.

use std::collections::BTreeMap;

use clap::Args;
use client::{read, routes};
use daemon::api::schema::{Intent, ScaleBody};
use kernel::Span;
use serde_json::json;

use super::{
    services,
    submit::progress::{Patience, wait_until_running},
};
use crate::{
    cells::Cell as _,
    cli::{Global, arguments::complete},
    exit::{AlreadyReported, WrongUsage},
    terminal,
};

#[derive(Debug, Args)]
pub(crate) struct ScaleArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// The number of replicas: N for a workload with one service, or WORKLOAD=N for each service to change
    #[arg(required = true, value_name = "[WORKLOAD=]N", value_parser = parse_count, add = complete::services())]
    replicas: Vec<Count>,
    /// Wait until all replicas are running
    #[arg(long)]
    wait: bool,
    /// How long to wait
    #[arg(long, default_value = "2m", value_name = "SPAN")]
    timeout: Span,
}

/// A number of replicas, with its workload if the user has named one.
type Count = (Option<String>, u16);

fn parse_count(text: &str) -> Result<Count, String> {
    let (workload, number) = text.split_once('=').map_or((None, text), |(name, number)| (Some(name), number));
    let number = number.parse().map_err(|_| "expected a number of replicas, such as 3 or web=3")?;
    Ok((workload.map(str::to_owned), number))
}

pub(crate) async fn scale(global: &Global, args: ScaleArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let Intent { id, .. } = client.read(routes::intent(&args.id)).await?;

    let before: ScaleBody = client.read(routes::scale(id)).await?;
    let wanted = ScaleBody { replicas: by_workload(args.replicas, &before.replicas)? };
    let after: ScaleBody = read(&client.post(routes::change_scale(id), &wanted).await?)?;
    if !global.json() {
        let services = services::of(&client, id).await;
        for (name, number) in &wanted.replicas {
            let workload = services::workload_of(&services, name);
            let names = services::sharing(&services, workload).unwrap_or_else(|| name.cell());
            let replicas = crate::cells::count((*number).into(), "replica");
            let was = before.replicas.get(workload).filter(|was| *was != number);
            let was = was.map_or_else(|| "as before".to_owned(), |was| format!("before: {was}"));
            terminal::print_line(&format!("{names}: {replicas} ({was})"))?;
        }
    } else if !args.wait {
        terminal::print_line(&json!({ "id": id, "replicas": after.replicas }).to_string())?;
    }
    let patience = Patience::exactly(args.timeout);
    if args.wait && !wait_until_running(global, &client, id, patience).await? {
        return Err(AlreadyReported.into());
    }
    Ok(())
}

/// Gives each number its workload; a bare number is for the only one of `known`.
fn by_workload(counts: Vec<Count>, known: &BTreeMap<String, u16>) -> Result<BTreeMap<String, u16>, WrongUsage> {
    let mut wanted = BTreeMap::new();
    for (workload, number) in counts {
        let names: Vec<_> = known.keys().map(String::as_str).collect();
        let workload = match (workload, &*names) {
            (Some(named), _) => named,
            (None, [only]) => (*only).to_owned(),
            (None, []) => return Err(WrongUsage("the workload has no service with replicas".to_owned())),
            (None, [first, ..]) => {
                let all = names.join(", ");
                return Err(WrongUsage(format!(
                    "the workload has several services ({all}): choose one, as in {first}={number}"
                )));
            }
        };
        if wanted.insert(workload.clone(), number).is_some() {
            return Err(WrongUsage(format!(
                "workload '{}' is listed twice: give one number of replicas",
                workload.escape_debug()
            )));
        }
    }
    Ok(wanted)
}
