//! `tombolo stop`, `start` and `move`: they keep an application's data and addresses.

use anyhow::bail;
use clap::Args;
use client::{
    Client, PatientClient,
    intents::wait_until_stopped,
    read,
    routes::{self, Post, Route},
};
use daemon::api::schema::{Condition, Intent, Machine, MoveBody, Pool, ServiceNames, Submitted, retention_notice};
use kernel::{IntentId, Span};
use serde_json::json;
use system::clock::Stopwatch;

use super::{
    services,
    submit::{
        progress::{Patience, wait_until_running},
        volume_copies,
    },
    volume::bring_home,
};
use crate::{
    cells::Cell as _,
    cli::{Global, arguments::complete},
    exit::AlreadyReported,
    terminal,
};

/// How long `move` waits for the services after the copy: enough to pull a large image.
const START_TIMEOUT: Span = Span::secs(600);

#[derive(Debug, Args)]
struct Services {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// The names of the services, workloads or schedules [default: all]
    #[arg(value_name = "SERVICE", add = complete::services())]
    names: Vec<String>,
    /// An alternative to the SERVICE argument
    #[arg(long, alias = "service", value_name = "SERVICE", add = complete::services())]
    workload: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    #[command(flatten)]
    services: Services,
    /// How long to wait for the services to shut down
    #[arg(long, default_value = "10m", value_name = "SPAN")]
    timeout: Span,
}

#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    #[command(flatten)]
    services: Services,
    /// Wait until the services are running
    #[arg(long)]
    wait: bool,
    /// How long to wait
    #[arg(long, default_value = "2m", value_name = "SPAN")]
    timeout: Span,
}

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// The domain to move the workload to: a partner's name, or that of your own domain
    #[arg(long, value_name = "DOMAIN")]
    to: String,
    /// Move even if containers have written files outside volumes, which are then lost
    #[arg(long)]
    discard_files: bool,
    /// How long to wait; after that, the move continues in the background
    #[arg(long, default_value = "24h", value_name = "SPAN")]
    timeout: Span,
}

impl Services {
    async fn send(
        self,
        client: &Client,
        route: fn(String) -> Route<Post<ServiceNames>, Submitted>,
    ) -> anyhow::Result<IntentId> {
        let body = ServiceNames { services: [self.names, self.workload].concat() };
        let before: Intent = client.read(routes::intent(&self.id)).await?;
        let Submitted { id } = read(&client.post(route(self.id), &body).await?)?;
        let after: Intent = client.read(routes::intent(id)).await?;
        let mut all = services::of(client, id).await;
        all.services.retain(|service| after.workloads.iter().any(|workload| workload.workload == service.workload));
        services::print_restarts(&all, &before.stopped, &after.stopped);
        Ok(id)
    }
}

pub(crate) async fn stop(global: &Global, args: StopArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let id = args.services.send(&client, routes::stop_services).await?;
    let intent = wait_until_stopped(&client, id, args.timeout).await?;
    intent.problem.iter().for_each(|problem| terminal::eprint_line(&format!("note: {}", problem.cell())));
    intent.data_expiry.iter().for_each(|expiry| terminal::eprint_line(&format!("warning: {}", expiry.text.cell())));
    bring_home(global, id).await?;
    report(global, &intent)
}

pub(crate) async fn start(global: &Global, args: StartArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let id = args.services.send(&client, routes::start_services).await?;
    if args.wait {
        return wait(global, &client, id, args.timeout).await;
    }
    report(global, &client.read(routes::intent(id)).await?)
}

pub(crate) async fn move_to(global: &Global, args: MoveArgs) -> anyhow::Result<()> {
    let mut client = PatientClient::new(global.client()?);
    let machines: Vec<Machine> = client.now().read(routes::machines()).await?;
    let mut destinations = machines.iter().filter(|machine| machine.lab == args.to);
    if let Some(period) = destinations.find_map(|machine| machine.keep_data.as_ref()) {
        terminal::eprint_line(&format!("note: {}", retention_notice(&args.to, period).cell()));
    }
    let body = MoveBody { to: args.to.clone(), discard_files: args.discard_files };
    let Submitted { id } = read(&client.now().post(routes::move_intent(&args.id), &body).await?)?;
    let destination = domain_of_lab(client.now(), &args.to).await?;
    volume_copies::follow(&mut client, id, Some(args.timeout)).await?;
    let Intent { name, move_failure, domains, .. } = client.read(routes::intent(id)).await?;
    if let Some(failure) = move_failure {
        bail!("{}: {}", name.cell(), failure.cell());
    }
    if !domains.contains(&args.to) && !domains.contains(&destination) {
        bail!("{}: the move to {} was overridden by another command", name.cell(), args.to.cell());
    }
    terminal::eprint_line(
        "note: if your file sets `where`, update it too, or the next `submit` may move the workload back",
    );
    let timeout = args.timeout.min(START_TIMEOUT);
    let watch = Stopwatch::start();
    while let Err(error) = wait(global, client.now(), id, timeout).await {
        if watch.elapsed() >= timeout.to_std() || !client.waits_after(&error).await? {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the name of a lab's domain, by which intents know it. That of the user's own lab may differ from its name in a pool.
async fn domain_of_lab(client: &Client, lab: &str) -> anyhow::Result<String> {
    let pools: Vec<Pool> = client.read(routes::pools()).await.unwrap_or_default();
    if !pools.iter().any(|pool| pool.own_name.as_deref() == Some(lab)) {
        return Ok(lab.to_owned());
    }
    let status = client.read(routes::status()).await?.pop();
    Ok(status.and_then(|status| status.domain.name).unwrap_or_default())
}

async fn wait(global: &Global, client: &Client, id: IntentId, timeout: Span) -> anyhow::Result<()> {
    let runs = wait_until_running(global, client, id, Patience::exactly(timeout)).await?;
    if runs { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn report(global: &Global, Intent { id, name, state, stopped, .. }: &Intent) -> anyhow::Result<()> {
    let line = if global.json() {
        json!({ "id": id, "state": state, "stopped": stopped }).to_string()
    } else if stopped.is_empty() || *state == Condition::Stopped {
        format!("{} is {}", name.cell(), state.cell())
    } else {
        format!("{} is {}; stopped: {}", name.cell(), state.cell(), stopped.join(", ").cell())
    };
    Ok(terminal::print_line(&line)?)
}
