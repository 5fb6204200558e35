//! Problems that the operator should fix, each with its remedy.

use std::fmt;

/// A problem that the operator should fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The kind of problem, for programs that read warnings.
    pub kind: WarningKind,
    /// The problem.
    pub text: String,
    /// The way to fix the problem.
    pub remedy: String,
}

/// Defines [`WarningKind`] together with the list of all its variants, which `doctor` and the metrics use.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal, stops_work: $stops_work:literal;)*) => {
        /// The kind of a [`Warning`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum WarningKind {
            $($(#[$doc])* $kind,)*
        }

        impl WarningKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Returns the kind's name, for programs that read warnings.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            /// Returns whether the problem stops a part of the node's work.
            pub const fn stops_work(self) -> bool {
                match self {
                    $(Self::$kind => $stops_work,)*
                }
            }
        }
    };
}

kinds! {
    /// The domain has removed this node.
    Removed = "removed", stops_work: true;
    /// Another node runs with this node's key.
    DuplicateKey = "duplicate-key", stops_work: true;
    /// The node's certificate expires soon.
    Certificate = "certificate", stops_work: false;
    /// The clock differs from those of other nodes.
    Clock = "clock", stops_work: true;
    /// The disk is nearly full.
    Disk = "disk", stops_work: true;
    /// The list of issuers expires soon.
    Issuers = "issuers", stops_work: false;
    /// Other supernodes lack a part of this supernode's state.
    Replication = "replication", stops_work: false;
    /// The node is being drained.
    Draining = "draining", stops_work: false;
    /// A contract has reached its limit of connections.
    Connections = "connections", stops_work: false;
    /// The setting `expose` opens a port that a compose file restricts to this machine.
    Ports = "ports", stops_work: false;
    /// No supernode of the domain is connected.
    Supernodes = "supernodes", stops_work: true;
    /// A server of the domain is not connected.
    Members = "members", stops_work: false;
    /// No supernode of a partner is connected.
    Partners = "partners", stops_work: false;
    /// A partner has ended a loan or the partnership, or has suspended this domain.
    Access = "access", stops_work: false;
    /// A proposal of this domain can no longer pass.
    Proposals = "proposals", stops_work: false;
    /// An intent doesn't run.
    Intents = "intents", stops_work: false;
    /// The latest run of a schedule has failed.
    Schedules = "schedules", stops_work: false;
    /// A provider has long been silent.
    Silence = "silence", stops_work: false;
    /// Kept data is overdue, has no known owner, or exceeds its limits.
    Data = "data", stops_work: false;
    /// The library is running out of room.
    Library = "library", stops_work: false;
    /// The container engine is missing, or has failed its trial.
    Engine = "engine", stops_work: true;
    /// A GPU is faulty, or an offer has GPUs that the machine can't supply.
    Gpus = "gpus", stops_work: false;
    /// The command for notifications keeps failing.
    Notifications = "notifications", stops_work: false;
    /// Files of the data directory were damaged or missing.
    Repaired = "repaired", stops_work: false;
}

impl Warning {
    /// Creates a warning.
    pub fn new(kind: WarningKind, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { kind, text: text.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.text, self.remedy)
    }
}
