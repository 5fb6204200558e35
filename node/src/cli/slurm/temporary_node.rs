//! A node that joins a domain when its command starts, and leaves no files when that ends.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use daemon::{
    Daemon,
    api::ProcessControl,
    config::{Config, ContainerEngine},
    containers::UnusableApptainer,
    data_dir::DataDir,
    host::AgentHandle,
    init::{self, Domain, Programs, TemporaryMembership},
    recreate::recreate,
};
use futures::FutureExt as _;
use kernel::Span;
use manager_messages::allocations::mark_personal;
use rear::offer::Offer;
use rear_proto::membership::Token;
use slurm::scratch::Scratch;

use super::AllocationArgs;
use crate::cli::process::local_daemon;

pub(super) struct TemporaryNode {
    daemon: Daemon,
    _scratch: Scratch,
}

/// What distinguishes the nodes on a login machine and in an allocation.
pub(super) struct Description {
    pub(super) name: String,
    pub(super) offers: Vec<Offer>,
    /// The names of the kinds of programs that it runs itself.
    pub(super) runtimes: Vec<String>,
    /// The folder in which results wait for their borrowers.
    pub(super) undelivered: PathBuf,
}

/// Reads the token in the invitation's file.
pub(super) fn read_token(file: &Path) -> anyhow::Result<Token> {
    let remedy =
        "save the token from `tombolo domain invite --temporary` there, or name another file with --invitation";
    let text = system::text::read(file, system::text::DOCUMENT)
        .with_context(|| format!("cannot read {} ({remedy})", file.display()))?;
    text.trim().parse().with_context(|| format!("{} has no invitation ({remedy})", file.display()))
}

impl TemporaryNode {
    pub(super) async fn start(
        scratch: Scratch,
        token: Token,
        Description { name, mut offers, runtimes, undelivered }: Description,
        args: &AllocationArgs,
    ) -> anyhow::Result<Self> {
        let data = DataDir::new(scratch.path().join("node"));
        let programs = Programs { runtimes, containers: ContainerEngine::Apptainer, gpus: Vec::new() };
        let created = init::init(&data, Domain::Join(token), None, false, programs).await?;
        let TemporaryMembership { user } = created
            .temporary
            .context("this invitation is for a single node: create one with `tombolo domain invite --temporary`")?;
        if !args.lend {
            for offer in &mut offers {
                mark_personal(&mut offer.properties, user);
            }
        }

        let mut config = Config::read(&data.config())?;
        config.name = name;
        config.offer = offers;
        config.runtime.host_network = args.host_network;
        config.runtime.undelivered = Some(std::path::absolute(undelivered)?);
        config.runtime.data_sets.clone_from(&args.data_sets);
        let folders = config.runtime.data_set_folders().map_err(anyhow::Error::msg)?;
        for folder in folders.values() {
            ensure!(folder.is_dir(), "--data: {} is not a folder on this machine", folder.display());
        }
        // The machine is shared with strangers and soon gone, so nobody needs to find it. It connects to its domain itself.
        config.mdns = false;
        config.announce = false;
        config.listen = vec!["/ip4/127.0.0.1/tcp/0".to_owned(), "/ip4/0.0.0.0/udp/0/quic-v1".to_owned()];
        // Nor does it need the usual port, which `init` has chosen.
        let _ = std::fs::remove_file(data.listened());
        // The disk goes with the node, so a contract must not promise to keep anything.
        config.rear.keep_data = Span::ZERO;

        daemon::open_files::raise();
        let control = ProcessControl::new(local_daemon::this_process(&data, false, false));
        match Daemon::start(&data, config, recreate(&data, true)?, control).await {
            Ok(daemon) => Ok(Self { daemon, _scratch: scratch }),
            // The usual advice is to change the settings, but this node has no file with them.
            Err(error) => Err(error.downcast::<UnusableApptainer>()?.into()),
        }
    }

    pub(super) fn agent(&self) -> AgentHandle {
        self.daemon.agent_handle.clone()
    }

    /// Runs the node until some work has ended, then shuts the node down and removes its files.
    pub(super) async fn run_during<T>(self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let (done, is_done) = tokio::sync::oneshot::channel::<()>();
        let working = async {
            let result = work.await;
            drop(done);
            result
        };
        let serving = self.daemon.serve(is_done.map(drop).boxed());
        let (result, served) = tokio::join!(working, serving);
        served?;
        result
    }
}

/// Returns an error once this node is no longer a member of its domain.
pub(super) async fn check_membership(agent: &AgentHandle) -> anyhow::Result<()> {
    let is_member = agent.read(|managers, now| {
        let status = managers.federation.status(now);
        status.is_some_and(|own| own.expires > now && !managers.federation.own_domain().is_revoked(&own.node))
    });
    ensure!(
        is_member.await?,
        "the invitation has expired or was withdrawn: get a new one with `tombolo domain invite --temporary`"
    );
    Ok(())
}
