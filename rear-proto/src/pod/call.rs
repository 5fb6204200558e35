//! Calls to the containers of a pod, as a kubelet answers them: commands, logs, and connections to ports.
//!
//! Calls and their answers travel as JSON, followed by raw bytes in both directions. For an upgraded connection, these bytes
//! are the protocol that the client speaks with the provider's cluster.

use serde::{Deserialize, Serialize};

/// A call to a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodCall {
    /// The action.
    pub action: PodAction,
    /// How the client wants to upgrade its connection; `None` for logs.
    #[serde(default)]
    pub upgrade: Option<Upgrade>,
}

/// The action of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum PodAction {
    /// Runs a command in a container.
    Exec {
        /// The container.
        container: String,
        /// The command with its arguments.
        command: Vec<String>,
        /// The streams that the client wants.
        streams: Streams,
    },
    /// Connects to the program of a container.
    Attach {
        /// The container.
        container: String,
        /// The streams that the client wants.
        streams: Streams,
    },
    /// Connects to ports of the pod.
    PortForward {
        /// The ports; a client may also name them later.
        ports: Vec<u16>,
    },
    /// Returns the output of a container.
    Logs {
        /// The container.
        container: String,
        /// The lines to return.
        lines: LogLines,
    },
    /// Returns a [`PodUsage`](super::PodUsage).
    Usage,
    /// Returns a file or a folder of a container, as a tar archive.
    Read {
        /// The container.
        container: String,
        /// The absolute path.
        path: String,
    },
    /// Unpacks the tar archive that follows into a folder of a container.
    Write {
        /// The container.
        container: String,
        /// The absolute path of the folder.
        path: String,
    },
}

/// The streams of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Streams {
    /// Its input.
    pub stdin: bool,
    /// Its output.
    pub stdout: bool,
    /// Its errors.
    pub stderr: bool,
    /// Whether it gets a terminal.
    pub tty: bool,
}

/// A selection of log lines.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct LogLines {
    /// Whether to wait for further lines.
    pub follow: bool,
    /// Whether to return those from before the last restart.
    pub previous: bool,
    /// Whether each line starts with its time.
    pub timestamps: bool,
    /// The number of lines from the end.
    pub tail: Option<i64>,
    /// Only lines of the last seconds.
    pub since_seconds: Option<i64>,
    /// Only lines since this time, in the format of RFC 3339.
    pub since_time: Option<String>,
    /// The most bytes.
    pub limit_bytes: Option<i64>,
}

/// The headers with which a client upgrades its connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Upgrade {
    /// The HTTP method.
    pub method: String,
    /// The headers, with lower-case names.
    pub headers: Vec<(String, String)>,
}

impl Upgrade {
    /// The names of the headers that belong to an upgrade, of requests and of responses.
    pub const HEADERS: [&str; 8] = [
        "connection",
        "upgrade",
        "x-stream-protocol-version",
        "sec-websocket-accept",
        "sec-websocket-extensions",
        "sec-websocket-key",
        "sec-websocket-protocol",
        "sec-websocket-version",
    ];
}

/// The answer to a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodAnswer {
    /// The HTTP status: 101 for an upgraded connection.
    pub status: u16,
    /// The headers of the upgrade, with lower-case names.
    pub headers: Vec<(String, String)>,
}
