//! Duplicates: other nodes that run with this node's key, as reported by members that are connected to both. The domain
//! only accepts one of the two, so the operator gets a warning that says which.

use kernel::{NodeId, Span, Time};
use rear_proto::{flavour::Party, signed::alike};

use super::Peers;
use crate::{
    messages::{Context, Effect},
    warning::{Warning, WarningKind},
};

/// How long a report is valid: peers repeat it whenever the refused node tries again, at least once a minute.
const REPORT_LIFETIME: Span = Span::secs(180);

/// Another node with this node's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Duplicate {
    /// The other node's address, as a member sees it.
    pub address: String,
    /// The member that reported it, or this node itself.
    pub by: NodeId,
    /// Whether members accept the other node and refuse this one.
    pub refused: bool,
    /// When it was last reported.
    reported: Time,
}

kernel::rebase!(Duplicate: reported);

impl Duplicate {
    /// Returns the warning for the operator.
    pub(crate) fn advice(&self) -> Warning {
        let Self { address, refused, .. } = self;
        let (why, remedy) = if *refused {
            (
                "the other node started first, so the domain accepts it and refuses this one",
                "stop one of the two nodes; to run both, create this node again with `tombolo init --join`, in its own data directory",
            )
        } else {
            (
                "the other node was started from a copy of this node's data directory, and the domain refuses the \
                 copy",
                "stop the copy, and create it again with `tombolo init --join`, in its own data directory",
            )
        };
        Warning::new(
            WarningKind::DuplicateKey,
            format!("another node is running with this node's key, at {address}; {why}"),
            remedy,
        )
    }
}

impl Peers {
    /// Records a duplicate that a member has reported, or that this node has met.
    pub(crate) fn record_duplicate(&mut self, now: Time, by: NodeId, refused: bool, address: String) {
        match &mut self.duplicate {
            // The first address is kept: the duplicate has another port on each attempt.
            Some(duplicate) if duplicate.refused == refused && now.since(duplicate.reported) < REPORT_LIFETIME => {
                duplicate.reported = now
            }
            duplicate => *duplicate = Some(Duplicate { address, by, refused, reported: now }),
        }
    }

    /// Returns the duplicate of this node, if there is one.
    pub fn duplicate(&self, now: Time) -> Option<&Duplicate> {
        self.duplicate.as_ref().filter(|duplicate| now.since(duplicate.reported) < REPORT_LIFETIME)
    }

    /// Has the transport look for a duplicate of a connected node at the addresses `hints`, unless these are the
    /// addresses at which it looked last time.
    pub(crate) fn check_duplicate(&mut self, cx: &mut Context<'_>, node: NodeId, hints: Vec<String>) {
        let Some(peer) = self.by_node.get_mut(&node) else { return };
        let hints = alike::list(hints);
        if peer.checked_addresses.as_ref() != Some(&hints) {
            cx.emit(Effect::CheckDuplicate(Party { node, addresses: hints.to_vec() }));
            peer.checked_addresses = Some(hints);
        }
    }
}
