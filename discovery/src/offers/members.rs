//! What a supernode remembers about the members that send it their offers.
//!
//! Offers expire soon after their provider has gone. These records stay, also across restarts, so that a server that has
//! died can be told from a laptop that never offered anything.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use rear_proto::{Record, RecordError, Row, Table, record};
use serde::{Deserialize, Serialize};

use crate::messages::{Context, Effect};

/// What is known about one member. Its row's key is the member's id, which is shorter than the key of a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// Whether it has offered anything since its latest feed began. Withdrawing an offer doesn't change this.
    pub has_offered: bool,
    /// Whether it has disconnected while this node was running, and has not come back.
    pub is_away: bool,
}

impl Record for MemberRecord {
    // An upgrade deletes all rows of version 1 from this table.
    const VERSION: u16 = 2;
}

#[derive(Debug, Default)]
pub(crate) struct Members {
    records: BTreeMap<NodeId, MemberRecord>,
    /// Since when members can connect to this node.
    pub(crate) started: Time,
}

kernel::rebase!(Members: started);

impl Members {
    pub(crate) fn get(&self, node: &NodeId) -> Option<MemberRecord> {
        self.records.get(node).copied()
    }

    pub(crate) fn restore(&mut self, node: NodeId, value: &[u8]) -> Result<(), RecordError> {
        self.records.insert(node, record::decode(Table::Candidates, value)?);
        Ok(())
    }

    /// Records whether the feed of a connected member has brought offers.
    pub(crate) fn note_feed(&mut self, cx: &mut Context<'_>, node: NodeId, has_offered: bool) {
        self.put(cx, node, MemberRecord { has_offered, is_away: false });
    }

    /// Records that a node has disconnected or returned, if it is one of these members.
    pub(crate) fn note_absence(&mut self, cx: &mut Context<'_>, node: NodeId, is_away: bool) {
        if let Some(known) = self.get(&node) {
            self.put(cx, node, MemberRecord { is_away, ..known });
        }
    }

    pub(crate) fn forget(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        let was_known = self.records.remove(node).is_some();
        if was_known {
            cx.emit(Effect::Keep(Row::drop(Table::Candidates, node.0)));
        }
    }

    fn put(&mut self, cx: &mut Context<'_>, node: NodeId, member: MemberRecord) {
        let before = self.records.insert(node, member);
        if before != Some(member) {
            cx.emit(Effect::Keep(Row::put(Table::Candidates, node.0, &member)));
        }
    }
}
