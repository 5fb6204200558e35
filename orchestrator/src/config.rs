//! The settings of the orchestrator.

use kernel::Span;
use serde::{Deserialize, Serialize};

use crate::intent::NotifyOn;

kernel::settings! {
    /// Settings for the orchestrator, which decides where submitted workloads (intents) run.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        /// Maximum number of intents that the node stores; each takes about 20 KiB. At the limit, a new intent replaces
        /// the oldest one that has ended, unless that has kept data or unfetched results.
        ///
        /// The default fits in the memory of a small machine.
        pub intents: usize,
        /// Number of deleted intents that stay visible, until the next restart.
        pub deleted_shown: usize,
        /// Delay before looking for a new provider when a replica has lost two providers in a row. The delay doubles
        /// with each further loss. There is no delay after the first loss.
        ///
        /// After a first loss, other nodes are usually left.
        pub first_retry: Span,
        /// The longest wait between two searches for capacity.
        ///
        /// Users would accept this delay once capacity is back.
        pub longest_retry: Span,
        /// How long a replica must run before its retry delay and its count of lost providers are reset.
        pub steady_after: Span,
        /// How many times in a row a replica may lose its provider before its intent fails. This only applies to an
        /// intent that has never run, and has already used up the time that it may wait for capacity (`wait`).
        ///
        /// Users must learn that the intent can't start.
        pub losses_before_running: u32,
        /// How long a provider may take to start a container before the replica moves to another provider. The timeout
        /// doubles with each move. WebAssembly components get a tenth of this time. 0s disables the timeout.
        ///
        /// An hour is enough to pull a large image and load a model.
        pub start_within: Span,
        /// How long a provider may be silent: the lease of contracts.
        #[serde(skip)]
        pub lease: Span,
        /// How long this node keeps the data of its own intents.
        #[serde(skip)]
        pub keep_data: Span,
        /// Whether data on this node that its owner has not deleted becomes overdue after that time, instead of expiring.
        #[serde(skip)]
        pub becomes_overdue: bool,
        /// When a job without a choice of its own is announced. It is `None` if this node sends no notifications.
        #[serde(skip)]
        pub notify: Option<NotifyOn>,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            intents: 4096,
            deleted_shown: 64,
            first_retry: Span::millis(250),
            longest_retry: Span::secs(30),
            steady_after: Span::secs(60),
            losses_before_running: 3,
            start_within: Span::secs(3600),
            lease: Span::secs(60),
            keep_data: Span::secs(7 * 86_400),
            becomes_overdue: false,
            notify: None,
        }
    }
}
