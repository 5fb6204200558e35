//! The settings of the Virtual Fabric Manager.

use kernel::Span;
use manager_messages::{Deployment, Program};
use rear_proto::data::Lifetimes;
use serde::{Deserialize, Serialize};

/// The default of [`Config::grace`].
const LONGEST_GRACE: Span = Span::secs(600);
/// The grace period in Docker, which is also enough for a component to finish its requests.
const USUAL_GRACE: Span = Span::secs(10);
/// The grace period of a pod that states none, as in Kubernetes.
const POD_GRACE: Span = Span::secs(30);
/// The grace period of a borrower's workload when less than this is left of its notice. It is short enough for the
/// machine to be free within five seconds of the notice's deadline.
pub(crate) const SHORTEST_GUEST_GRACE: Span = Span::secs(3);

kernel::settings! {
    /// Settings for the Virtual Fabric Manager, which manages virtual nodes, workloads, and the sessions between
    /// borrowers and providers (peerings).
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        /// The kinds of workload that this node runs: "wasm" for WebAssembly components, "oci" for containers, which
        /// needs Docker or Podman. Other kinds are refused. Each offer also has its own list of runtimes.
        pub runtimes: Vec<String>,
        /// Timeout for opening a peering, the session between a contract's borrower and its provider.
        ///
        /// Retrying for longer is pointless: a contract without a peering lapses after *activate within*, 10 s.
        pub open_within: Span,
        /// How often to check that the other party to a contract still has its session (peering) open.
        ///
        /// A provider behind a relay restarts unnoticed: its allocation is then inactive and has one lease, 60 s, to
        /// become active again. A third of that, as for a keepalive, leaves room for two lost messages.
        pub check_every: Span,
        /// How long to wait for the other party to a contract to answer a request before sending it again.
        ///
        /// A response that makes a promise waits for a disk sync, which takes 10 ms, or a second on a very busy disk.
        pub answer_within: Span,
        /// Timeout for sending a WebAssembly component to a provider.
        ///
        /// The default is enough for 64 MiB over a link of 2 Mbit/s.
        pub ship_within: Span,
        /// Delay before the first retry of a request. It doubles with each retry.
        ///
        /// Each wait varies randomly by a quarter.
        pub first_retry: Span,
        /// Maximum delay between retries, which continue until the contract ends.
        pub longest_retry: Span,
        /// The longest grace period that a workload gets to stop before it is killed. A workload that doesn't specify a
        /// grace period gets 10 seconds, or 30 if it comes from a manifest. If you change this setting, those workloads
        /// get the time that you set, but containers get at most 30 seconds.
        ///
        /// The default is long enough for a database to write out its memory.
        pub grace: Span,
        /// How long to wait for a workload to shut down and be removed before reporting it as stuck. If the workload's
        /// grace period is longer than 10 seconds, the difference is added to this time, unless you have changed
        /// `grace`.
        pub stuck_after: Span,
        /// Maximum number of replicas under one contract, unless the contract specifies a number of pods.
        pub workloads_per_contract: u32,
        /// Maximum number of pending log requests of one contract.
        ///
        /// The default is enough for one or two people who follow each replica.
        pub followers_per_contract: u32,
        /// How long a request that follows a workload's log may wait for new output.
        ///
        /// Longer waits are cut.
        pub longest_wait: Span,
        /// How long a provider may be silent: the lease of contracts.
        #[serde(skip)]
        pub lease: Span,
        /// Whether to refuse the WebAssembly components of other domains.
        #[serde(skip)]
        pub refuses_foreign_components: bool,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            runtimes: vec!["wasm".to_owned()],
            open_within: Span::secs(10),
            check_every: Span::secs(20),
            answer_within: Span::secs(5),
            ship_within: Span::secs(300),
            first_retry: Span::millis(250),
            longest_retry: Span::secs(15),
            grace: LONGEST_GRACE,
            stuck_after: Span::secs(60),
            workloads_per_contract: 32,
            followers_per_contract: 16,
            longest_wait: Span::secs(30),
            lease: Span::secs(60),
            refuses_foreign_components: false,
        }
    }
}

impl Config {
    /// Returns the grace period of a workload that asks for none.
    pub(crate) fn usual_grace(&self) -> Span {
        if self.grace == LONGEST_GRACE { USUAL_GRACE } else { self.grace }
    }

    /// Returns the longest grace period under a contract with this notice period.
    ///
    /// A stop that has begun can't be cut short, so it must not take longer than a notice that is given meanwhile.
    pub(crate) fn longest_grace(&self, notice_period: Option<Span>) -> Span {
        match notice_period {
            Some(period) => period.max(SHORTEST_GUEST_GRACE).min(self.grace),
            None => self.grace,
        }
    }

    /// Returns the grace period of a workload, before its provider's limit applies.
    pub(crate) fn grace_of(&self, workload: &Deployment, lifetimes: Lifetimes) -> Span {
        let stated = match &workload.program {
            Program::Pod(pod) => pod.grace(),
            Program::Component { .. } | Program::Container(_) | Program::Account { .. } => return self.usual_grace(),
        };
        match stated {
            Some(grace) => grace,
            None if lifetimes == Lifetimes::Docker => self.usual_grace().min(POD_GRACE),
            None => POD_GRACE,
        }
    }

    /// Returns the longest pause between two checks of an unreachable provider.
    ///
    /// Each failed check adds at most half a lease to the provider's silence, in case this node has been asleep. After
    /// a longer pause, part of the silence would be mistaken for such a sleep, and not be counted.
    pub(crate) fn longest_check_pause(&self) -> Span {
        self.lease.divided(2).minus(self.check_timeout()).max(self.first_retry)
    }

    /// Returns the interval between checks of an open peering. There are at least three checks in each lease.
    pub(crate) fn check_interval(&self) -> Span {
        self.check_every.min(self.lease.divided(3))
    }

    /// Returns the timeout for a check of an open peering.
    pub(crate) fn check_timeout(&self) -> Span {
        self.answer_within.min(self.lease.divided(3)).max(Span::millis(10))
    }
}
