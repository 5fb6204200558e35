//! The executors combined: hands each output of the agent to the executor in charge.

use std::sync::Arc;

use agent::Output;
use daemon_channels::{
    accounts::{Accounts, SoldServices},
    expose::Expose,
    net::Net,
    tunnel::Tunnels,
};
use daemon_host::host::{AgentHandle, Executor};
use daemon_http::partners::tls::GatewayIdentity;
use daemon_jobs::Jobs;
use daemon_library::Library;
use daemon_volumes::Copier;
use futures::future::BoxFuture;
use orchestrator::{intent::Protocol, messages::Order};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use vfabric::{Program, messages::RuntimeCommand};

use crate::workloads::WorkloadExecutor;

/// All executors of a node.
pub(crate) struct Executors {
    /// Messages.
    pub(crate) net: Net,
    /// Contracts' channels.
    pub(crate) tunnels: Tunnels,
    /// Workloads.
    pub(crate) workloads: WorkloadExecutor,
    /// Services that this node has sold.
    pub(crate) sold: Arc<SoldServices>,
    /// Accounts at the services of others.
    pub(crate) accounts: Arc<Accounts>,
    /// Local ports.
    pub(crate) expose: Expose,
    /// Workers and results of jobs.
    pub(crate) jobs: Jobs,
    /// Copies of volumes.
    pub(crate) copier: Copier,
    /// The library, if the node has one.
    pub(crate) library: Option<Library>,
    /// The certificate for calls to partners that use HTTP.
    pub(crate) gateway: GatewayIdentity,
    pub(crate) agent: AgentHandle,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
}

impl Executors {
    /// Runs a task until it ends or the node shuts down.
    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(task));
    }
}

impl Executor for Executors {
    fn set_pool_peers(&mut self, peers: &std::collections::BTreeSet<kernel::NodeId>) {
        self.net.set_pool_peers(peers.clone());
    }

    fn prepare(&mut self, output: &Output) {
        if let Output::SendContractRequest { contract, .. } = output {
            self.tunnels.expect_request(contract);
        }
    }

    fn perform(&mut self, output: Output) {
        match output {
            Output::SendRequest { request_id, to, body, deadline } => self.net.request(request_id, to, *body, deadline),
            Output::Network(action) => self.tunnels.perform_network_action(*action),
            Output::KeepConnected(party) => self.net.keep_connected(party),
            Output::ProbeDuplicate(party) => self.net.check_duplicate(party),
            Output::TestAddresses(member) => self.spawn(self.net.test_member(member)),
            Output::Block(node) => self.net.block(node),
            Output::Trust(node, trust) => self.net.trust(node, trust),
            Output::Membership(node, role) => self.net.set_role(node, role),
            Output::Install(route) => self.tunnels.install(route),
            Output::Join(route) => self.tunnels.join(route),
            Output::Remove { contract } => {
                self.tunnels.remove(contract);
                self.accounts.contract_ended(contract);
            }
            Output::SendContractRequest { id, contract, message, deadline } => {
                self.tunnels.request(id, contract, *message, deadline);
            }
            Output::SendComponent { id, contract, digest } => self.tunnels.send_module(id, contract, digest),
            Output::FetchAccount(request) => {
                self.spawn(Arc::clone(&self.accounts).fetch(self.tunnels.clone(), request))
            }
            Output::Job(order) => match *order {
                Order::Job(order) => self.jobs.perform(order),
                Order::Copy(order) => self.copier.perform(order),
            },
            Output::AskLibrary(id, subscription) => {
                if let Some(library) = self.library.clone() {
                    self.spawn(library.follow(id, *subscription));
                }
            }
            Output::RemoveFolders(removal) => {
                if let Some(library) = self.library.clone() {
                    self.spawn(Box::pin(library.remove_folders(removal)));
                }
            }
            Output::NotifyPartner(news) => {
                self.spawn(daemon_gateway::notify(*news, self.gateway.clone(), self.agent.clone()));
            }
            Output::Runtime(RuntimeCommand::Start { instance, workload, within, abroad, options }) => {
                if let Program::Account { service } = &workload.program {
                    self.sold.open(instance, service.clone());
                } else {
                    self.workloads.start(instance, *workload, within, abroad, *options);
                }
            }
            Output::Runtime(RuntimeCommand::Adjust { instance, options }) => self.workloads.adjust(instance, options),
            Output::Runtime(RuntimeCommand::Hold { instance, key, grace }) => self.workloads.hold(instance, key, grace),
            Output::Runtime(RuntimeCommand::Resume { instance }) => self.workloads.resume(&instance),
            Output::Runtime(RuntimeCommand::Reconnect { instance, workload, options }) => {
                self.workloads.reconnect(instance, *workload, *options);
            }
            Output::Runtime(RuntimeCommand::RestorePriority { instance }) => self.workloads.restore_priority(&instance),
            Output::Runtime(RuntimeCommand::Stop { instance, grace, keep }) => {
                if self.sold.close(&instance, keep.deletion()) {
                    self.accounts.service_ended(instance.allocation);
                } else {
                    self.workloads.stop(instance, grace, keep);
                }
            }
            Output::Runtime(RuntimeCommand::ReadLogs { inquiry, instance, from, wait }) => {
                self.workloads.read_logs(inquiry, instance, from, wait);
            }
            Output::Runtime(RuntimeCommand::Sweep { keep }) => self.workloads.sweep(&keep),
            Output::Expose { request, target, name, port, local } => {
                self.expose.expose(request, target, name, Protocol::Tcp, port, local);
            }
            Output::ExposeUdp { request, target, name, port, local } => {
                self.expose.expose(request, target, name, Protocol::Udp, port, local);
            }
            Output::Unexpose { request } => self.expose.unexpose(request),
            // The host handles these itself.
            Output::Reply { .. } | Output::FabricReply { .. } | Output::Respond { .. } | Output::Changed(_) => {}
        }
    }
}
