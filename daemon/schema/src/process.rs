//! `/v1/daemon`: the daemon's process.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The header in which every response of the API has the daemon's version.
pub const VERSION_HEADER: &str = "tombolo-version";

/// The daemon's process, and how it was started.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DaemonProcess {
    /// The process id. For a daemon in a container, it is only valid in that container.
    pub process_id: u32,
    /// The path from which the program was started.
    pub program: String,
    /// The absolute path of the data directory.
    pub data_dir: String,
    /// The options of `tombolo run` that a new process needs in order to listen on the same addresses.
    pub options: Vec<String>,
    /// Whether systemd started the process directly, as a service.
    pub service: bool,
    /// Whether a command such as `tombolo node start` started the process in the background.
    pub detached: bool,
    /// Whether the command line overrides the role in the configuration.
    pub overrides_role: bool,
}
