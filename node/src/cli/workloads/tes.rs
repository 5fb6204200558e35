//! `tombolo tes`: runs the tasks of workflow engines as jobs. The crate `tes` has the server.

use std::{path::PathBuf, sync::Arc};

use ::tes::{Endpoint, Folders, Server, Settings, engines};
use clap::{Args, Subcommand, ValueEnum};
use client::submission::{Job, SubmitOptions};
use kernel::Quantity;
use orchestrator::intent::{NotifyOn, Priority};
use rear_proto::{Rate, Selector};

use super::options::{LocalImageArgs, LoginArgs, constraints, parse_place};
use crate::{
    cli::{
        Global,
        arguments::{amounts, hosts::with_package_hosts},
        paths,
        process::background,
    },
    signals,
    terminal::{self, Console},
};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct TesArgs {
    /// A folder in which tasks may read their inputs and write their outputs, such as the engine's working folder; may
    /// be repeated
    #[arg(long, required = true, value_name = "DIR", value_parser = paths())]
    folder: Vec<PathBuf>,
    /// A folder from which tasks may only read; may be repeated
    #[arg(long, value_name = "DIR", value_parser = paths())]
    read_only: Vec<PathBuf>,
    /// The port on 127.0.0.1. After changing it, print the engine's configuration again [default: the last one used, or
    /// else a free one]
    #[arg(long)]
    port: Option<u16>,
    /// The space for the files that a task writes, if it asks for none. The size of its inputs is added
    #[arg(long, default_value = "2Gi", value_name = "BYTES", value_parser = amounts::bytes)]
    disk: Quantity,
    /// The name of a lab, or placement conditions such as 'domain=ben'
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse_place)]
    place: Option<Selector>,
    /// The maximum price of each task's container, such as 0.5EUR/h
    #[arg(long, value_name = "PRICE")]
    max_price: Option<Rate>,
    /// The tasks' priority in this node's queue: low, normal or high
    #[arg(long, default_value = "normal")]
    priority: Priority,
    /// Internet hosts that the tasks may connect to, as for `job run`
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    reach: Vec<String>,
    /// Keep the jobs on this node, instead of handing them over to your lab's node
    #[arg(long)]
    here: bool,
    #[command(flatten)]
    local: LocalImageArgs,
    #[command(flatten)]
    logins: LoginArgs,
    #[command(subcommand)]
    command: Option<TesCommand>,
}

#[derive(Debug, Subcommand)]
enum TesCommand {
    /// Print the configuration that makes a workflow engine use `tombolo tes`
    ///
    /// It holds no secret, but refers to a file that only you can read.
    Config {
        /// The engine
        engine: Engine,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Engine {
    /// For `cromwell -Dconfig.file=FILE`.
    Cromwell,
    /// For `nextflow -c FILE`, with the plugin nf-ga4gh.
    Nextflow,
}

/// Runs `tombolo tes`.
pub(crate) async fn tes(global: &Global, args: TesArgs) -> anyhow::Result<()> {
    let state = client::state::folder()?.join("tes");
    if let Some(TesCommand::Config { engine }) = args.command {
        let endpoint = Endpoint::open(&state)?;
        let text = match engine {
            Engine::Cromwell => engines::cromwell(&endpoint)?,
            Engine::Nextflow => engines::nextflow(&endpoint)?,
        };
        return Ok(terminal::print_line(text.trim_end())?);
    }

    let settings = args.settings()?;
    background::start_for_person(global).await?;
    let client = global.client()?;
    client.check_version().await?;
    let termination = signals::termination()?;
    let server = Server::bind(&state, args.port, settings, client, Arc::new(Console))?;
    terminal::print_line(&format!("serving TES at {}", server.url()))?;
    terminal::eprint_line("note: every output of every task returns to this machine, so keep it online");
    server.serve(termination).await
}

impl TesArgs {
    fn settings(&self) -> anyhow::Result<Settings> {
        let job = Job {
            place: self.place.clone().map(constraints).transpose()?.unwrap_or_default(),
            max_price: self.max_price,
            priority: self.priority,
            reach: with_package_hosts(&self.reach),
            // The engine handles failed tasks, and often retries them.
            notify: Some(NotifyOn::Never),
            ..Job::new(Vec::new())
        };
        let options = SubmitOptions {
            here: self.here,
            local_images: self.local.parsed(),
            logins: self.logins.parsed(),
            ..SubmitOptions::default()
        };
        Ok(Settings { folders: Folders::new(&self.folder, &self.read_only)?, disk: self.disk, job, options })
    }
}
