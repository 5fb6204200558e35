//! Obstacles to operator commands, and how to remove them.

use std::fmt;

use kernel::ContractId;
use rear_proto::{Code, Refusal, operator::ZoneId};

/// The side that something belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// This domain.
    Ours,
    /// The partner.
    Theirs,
}

/// Something that blocks a command. The order of the variants is the order in which obstacles must be removed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// A contract runs in a zone.
    Contract {
        /// The buyer.
        by: Side,
        /// Local name of the partner.
        partner: String,
        /// The zone, which belongs to the other side.
        zone: ZoneId,
        contract: ContractId,
    },
    /// A zone is registered.
    Registration {
        /// The side that has registered the zone, which belongs to the other side.
        by: Side,
        /// Local name of the partner.
        partner: String,
        zone: ZoneId,
        /// Whether this domain has deregistered the zone, and waits for the partner's confirmation.
        is_over: bool,
    },
    /// One side has access to the other's zones.
    Federation {
        /// The side that has access.
        by: Side,
        /// Local name of the partner.
        partner: String,
        /// Whether this domain has deregistered, and waits for the partner's confirmation.
        is_over: bool,
    },
    /// A zone of this domain is shared with a partner.
    Share {
        /// Local name of the partner.
        partner: String,
        zone: ZoneId,
    },
    /// A partner exists.
    Partner {
        /// Local name of the partner.
        partner: String,
    },
}

impl Obstacle {
    /// Returns the command that removes the obstacle, or `None` if only the partner can remove it.
    pub fn remedy(&self) -> Option<String> {
        match self {
            // Deleting only the contract would not help: the intent would get a new one at once.
            Self::Contract { by: Side::Ours, .. } => {
                Some("tombolo delete INTENT (on the node that submitted it)".to_owned())
            }
            Self::Registration { is_over: true, .. } | Self::Federation { is_over: true, .. } => None,
            Self::Registration { by: Side::Ours, partner, zone, .. } => {
                Some(format!("tombolo zone deregister {zone} --partner {partner}"))
            }
            Self::Federation { by: Side::Ours, partner, .. } => Some(format!("tombolo partner deregister {partner}")),
            Self::Share { partner, zone } => Some(format!("tombolo zone unshare {zone} --partner {partner}")),
            Self::Partner { partner } => Some(format!("tombolo partner remove {partner}")),
            Self::Contract { by: Side::Theirs, .. }
            | Self::Registration { by: Side::Theirs, .. }
            | Self::Federation { by: Side::Theirs, .. } => None,
        }
    }

    /// Describes the obstacle for the operator, together with the way to remove it.
    fn with_remedy(&self) -> String {
        match self.remedy() {
            Some(remedy) => format!("{self} ({remedy})"),
            None if self.is_over() => format!("{self} (this node keeps asking the partner to confirm)"),
            None => format!("{self} (only the partner can end this)"),
        }
    }

    /// Returns whether only the partner's confirmation is missing.
    const fn is_over(&self) -> bool {
        matches!(self, Self::Registration { is_over: true, .. } | Self::Federation { is_over: true, .. })
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Contract { by: Side::Ours, partner, zone, contract } => {
                write!(f, "a workload is running in zone {zone} of {partner} under contract {contract}")
            }
            Self::Contract { by: Side::Theirs, partner, zone, contract } => {
                write!(f, "contract {contract} of {partner} is active in zone {zone}")
            }
            Self::Registration { partner, zone, is_over: true, .. } => {
                write!(f, "{partner} has not confirmed yet that zone {zone} is deregistered")
            }
            Self::Registration { by: Side::Ours, partner, zone, .. } => {
                write!(f, "zone {zone} of {partner} is registered here")
            }
            Self::Registration { by: Side::Theirs, partner, zone, .. } => {
                write!(f, "zone {zone} is registered by {partner}")
            }
            Self::Federation { partner, is_over: true, .. } => {
                write!(f, "{partner} has not confirmed yet that this domain is deregistered")
            }
            Self::Federation { by: Side::Ours, partner, .. } => write!(f, "this domain is registered with {partner}"),
            Self::Federation { by: Side::Theirs, partner, .. } => write!(f, "{partner} is registered with this domain"),
            Self::Share { partner, zone } => write!(f, "zone {zone} is shared with {partner}"),
            Self::Partner { partner } => write!(f, "{partner} is a partner"),
        }
    }
}

/// Why an operator command is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandError {
    /// Something must be removed first.
    Blocked {
        /// The refused command, as in "cannot delete zone z".
        what: String,
        /// The obstacles, in the order in which they must be removed.
        obstacles: Vec<Obstacle>,
    },
    /// The command is invalid in the current state, for example because its object does not exist.
    Refused(Refusal),
}

impl CommandError {
    pub(super) fn refused(code: Code, text: impl Into<String>) -> Self {
        Self::Refused(Refusal::new(code, text.into()))
    }
}

impl From<CommandError> for Refusal {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::Refused(refusal) => refusal,
            CommandError::Blocked { what, obstacles } => {
                let steps: Vec<String> = obstacles.iter().map(Obstacle::with_remedy).collect();
                Self::new(Code::Closed, format!("{what}; resolve first: {}", steps.join("; then: ")))
            }
        }
    }
}
