//! `tombolo port`: lists the published ports of an intent, and opens single ones to other machines.

use std::net::IpAddr;

use clap::{Args, Subcommand};
use client::{
    read,
    routes::{self, Post, Route},
};
use daemon::api::schema::{IntentServices, PortBody, PublishedPort};
use orchestrator::intent::label;

use super::services;
use crate::{
    cells::Cell as _,
    cli::{Global, arguments::complete},
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum PortCommand {
    /// List the published ports of a workload, and who can reach them
    #[command(alias = "ls")]
    List {
        /// The workload's name, id, or a prefix of its id
        #[arg(add = complete::intents())]
        id: String,
        /// List only the ports of this service or workload
        #[arg(add = complete::services())]
        service: Option<String>,
    },
    /// Open a published port to other machines, without adding authentication or encryption
    ///
    /// It stays open across restarts and updates, until you close it or delete the workload.
    Open {
        #[command(flatten)]
        port: PortArgs,
        /// Listen only on this local IP address, such as your VPN address [default: 0.0.0.0, meaning all addresses]
        #[arg(long)]
        address: Option<IpAddr>,
    },
    /// Close a port to other machines, and end their connections
    Close(PortArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PortArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(add = complete::intents())]
    id: String,
    /// The service or workload, if more than one has ports; you can give a port number instead
    #[arg(add = complete::services())]
    service: Option<String>,
    /// Which port, if the service has several: its name, or its number in the container or on this machine
    port: Option<String>,
}

pub(crate) async fn port(global: &Global, command: PortCommand) -> anyhow::Result<()> {
    match command {
        PortCommand::List { id, service } => list(global, &id, service.as_deref()).await,
        PortCommand::Open { port, address } => change(global, routes::open_port(&port.id), port, address).await,
        PortCommand::Close(port) => change(global, routes::close_port(&port.id), port, None).await,
    }
}

async fn list(global: &Global, id: &str, service: Option<&str>) -> anyhow::Result<()> {
    let IntentServices { services, mut ports, .. } = global.client()?.read(routes::services(id)).await?;
    if let Some(name) = service {
        let known: Vec<_> = services.iter().map(|service| service.name.cell()).collect();
        anyhow::ensure!(
            known.iter().any(|known| label(known) == label(name)),
            "'{id}' has no service '{name}'; it has {}",
            known.join(", ")
        );
        ports.retain(|port| label(&port.service) == label(name));
    }
    if global.json() {
        return terminal::print_json(&ports);
    }
    let row = |port: &PublishedPort| {
        let public = services::public_address(port).unwrap_or_else(|| "closed".to_owned());
        vec![port.service.cell(), format!("{}/{}", port.port, port.protocol.cell()), port.address.cell(), public]
    };
    let rows: Vec<_> = ports.iter().map(row).collect();
    terminal::table(&["SERVICE", "PORT", "THIS MACHINE", "OTHER MACHINES"], &rows, &[], terminal::width())?;
    services::print_warnings(&ports);
    Ok(())
}

async fn change(
    global: &Global,
    route: Route<Post<PortBody>, PublishedPort>,
    args: PortArgs,
    address: Option<IpAddr>,
) -> anyhow::Result<()> {
    let PortArgs { mut service, port, .. } = args;
    let is_number = |word: &mut String| word.split('/').next().is_some_and(|number| number.parse::<u16>().is_ok());
    let port = port.or_else(|| service.take_if(is_number));

    let response = global.client()?.post(route, &PortBody { service, port, address }).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    Ok(terminal::print_line(&services::access(&read(&response)?))?)
}
