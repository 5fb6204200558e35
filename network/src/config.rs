//! The settings of the Network Manager.

use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Settings for the Network Manager, whose virtual routers carry each contract's traffic.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        /// Maximum number of open streams per contract, counting both directions. Each connection to a workload's port
        /// uses one stream. The other party applies its own limit as well.
        ///
        /// A chat has one for each visitor, and a pool of a database some hundreds. A stream takes about 100 KiB at
        /// each end, and half a MiB more while its reader is slow.
        pub streams_per_contract: u32,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self { streams_per_contract: 1024 }
    }
}
