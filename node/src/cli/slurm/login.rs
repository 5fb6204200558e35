//! `tombolo slurm auto`: the node on the login machine, which tells a [`Submitter`] when tasks are waiting.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use daemon::{
    containers::RUNTIME,
    host::AgentHandle,
    measure::{self, MEMORY_STEP, Machine},
};
use kernel::{Quantity, Resources, Span};
use manager_messages::allocations::mark_on_demand;
use rear::offer::Offer;
use slurm::{
    commands::Scope,
    request::{self, Request},
    scratch::Scratch,
    submitter::{LOOK_INTERVAL, Submitter},
};
use system::clock;
use tokio::{signal::unix::SignalKind, time::sleep};

use super::{
    AllocationArgs,
    allocation::expected_lifetime,
    temporary_node::{Description, TemporaryNode, check_membership, read_token},
};
use crate::cli::{cells::Cell as _, paths, terminal};

/// Nobody knows the disk of a compute node in advance, so the offer assumes that it is large enough.
const ASSUMED_DISK: u64 = 1 << 40;

#[derive(Debug, Args)]
pub(crate) struct AutoArgs {
    /// The most allocations at once
    #[arg(long, value_name = "NUMBER", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    max: u16,
    /// The cores of each allocation
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    cpu: u16,
    /// The memory of each allocation, such as 16Gi
    #[arg(short, long, value_name = "SIZE", value_parser = memory)]
    memory: Quantity,
    /// The GPUs of each allocation
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    gpu: u16,
    /// The time limit of each allocation, such as 4h or 04:00:00. A longer task needs checkpoints
    #[arg(long, value_name = "SPAN", default_value = "4h", value_parser = request::span)]
    time: Span,
    /// Don't pass --mem to sbatch, because the site refuses it
    #[arg(long)]
    no_mem: bool,
    /// Don't pass --gres to sbatch, because the site refuses it
    #[arg(long)]
    no_gres: bool,
    /// Pass the compute nodes' connections on to your domain, if they can only reach this machine
    #[arg(long)]
    relay: bool,
    /// A folder that compute nodes can write to, for the logs of failed allocations and for undelivered results
    #[arg(long, value_name = "FOLDER", default_value = "~/tombolo-slurm", value_parser = paths())]
    logs: PathBuf,
    #[command(flatten)]
    allocation: AllocationArgs,
    /// Further options for sbatch, such as --partition or --account. Yours for memory or GPUs replace --mem and --gres
    #[arg(last = true, value_name = "SBATCH OPTIONS")]
    sbatch: Vec<String>,
}

/// Rounds up to what an allocation can offer, so that it has room for a task of the given size.
fn memory(text: &str) -> anyhow::Result<Quantity> {
    let bytes = text.parse::<Quantity>()?.to_units();
    anyhow::ensure!(bytes >= MEMORY_STEP, "that is too little: write the unit, as in 16Gi");
    Ok(Quantity::bytes(bytes.checked_next_multiple_of(MEMORY_STEP).context("that is too much")?))
}

pub(super) async fn run(args: AutoArgs) -> anyhow::Result<()> {
    let token = read_token(&args.allocation.invitation)?;
    let request = describe_allocation(&args)?;
    let host = measure::full_host_name().unwrap_or_default();
    let mut submitter = Submitter::open(clock::wall(), &request, args.max.into(), say).await?;
    let termination = crate::signals::termination()?;
    if args.relay {
        submitter.start_relay(host.clone(), &token.issuer.addresses).await?;
    }

    let domain = token.domain.name.clone();
    let name = format!("{}-slurm", measure::host_name());
    let offers = vec![offer(&args, request.time_limit())];
    let description = Description { name, offers, runtimes: Vec::new(), undelivered: undelivered(&args)? };
    let scratch = Scratch::create(&std::env::temp_dir(), &host).context("cannot create a temporary folder")?;
    let node = TemporaryNode::start(scratch, token, description, &args.allocation).await?;
    say(&format!("joined {domain}; waiting for tasks (press Ctrl-C to cancel all allocations and stop)"));

    let agent = node.agent();
    let working = async {
        // Only the user may end running tasks. SIGTERM also comes when the login machine restarts or clears out processes.
        let (result, scope) = tokio::select! {
            result = follow_demand(&agent, &mut submitter) => (result, Scope::Pending),
            signal = termination => {
                (Ok(()), if signal == SignalKind::interrupt() { Scope::All } else { Scope::Pending })
            }
        };
        let stopped = submitter.stop(clock::wall(), scope).await;
        result.and(stopped)
    };
    node.run_during(working).await
}

/// Submits and cancels allocations. Only returns after a fatal error.
async fn follow_demand(agent: &AgentHandle, submitter: &mut Submitter) -> anyhow::Result<()> {
    loop {
        check_membership(agent).await?;
        let (now, demand) = agent.read(|managers, now| (now, managers.rear.last_demand())).await?;
        submitter.look(now, demand).await?;
        sleep(LOOK_INTERVAL).await;
    }
}

/// Shows a line that may quote Slurm or a log.
fn say(line: &str) {
    terminal::eprint_line(&line.cell());
}

/// Returns the offer that stands for an allocation.
fn offer(args: &AutoArgs, time_limit: Option<Span>) -> Offer {
    let free = Resources {
        cpu: Quantity::units(args.cpu.into()),
        memory: args.memory,
        gpu: Quantity::units(args.gpu.into()),
        pods: Quantity::units(args.cpu.into()),
        storage: Quantity::bytes(ASSUMED_DISK),
    };
    let mut offer = Machine { architecture: system::architecture().to_owned(), free }.offer(vec![RUNTIME.to_owned()]);
    mark_on_demand(&mut offer.properties);
    if let Some(time_limit) = time_limit {
        expected_lifetime(time_limit).write(&mut offer.properties);
    }
    offer
}

/// Returns the folder in which results wait for their borrowers.
fn undelivered(args: &AutoArgs) -> std::io::Result<PathBuf> {
    std::path::absolute(args.logs.join("undelivered"))
}

fn describe_allocation(args: &AutoArgs) -> anyhow::Result<Request> {
    Ok(Request {
        cpu: args.cpu,
        memory: args.memory,
        gpus: args.gpu,
        may_pass_mem: !args.no_mem,
        may_pass_gres: !args.no_gres,
        time: args.time,
        logs: std::path::absolute(&args.logs)?,
        options: args.sbatch.clone(),
        node_arguments: node_arguments(args)?,
    })
}

fn node_arguments(args: &AutoArgs) -> anyhow::Result<Vec<String>> {
    let AllocationArgs { invitation, idle, scratch, data_sets, lend, host_network } = &args.allocation;
    let mut words = vec![format!("--invitation={}", std::path::absolute(invitation)?.display())];
    words.push(format!("--idle={idle}"));
    words.push(format!("--undelivered={}", undelivered(args)?.display()));
    words.extend(scratch.iter().map(|folder| format!("--scratch={folder}")));
    words.extend(data_sets.iter().map(|entry| format!("--data={entry}")));
    if *lend {
        words.push("--lend".to_owned());
    }
    if *host_network {
        words.push("--host-network".to_owned());
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_rounded_up_to_what_an_allocation_offers() {
        assert_eq!(memory("2G").unwrap(), Quantity::bytes(1920 << 20));
        assert_eq!(memory("2Gi").unwrap(), Quantity::bytes(2 << 30));
        assert!(memory("2000").is_err());
    }
}
