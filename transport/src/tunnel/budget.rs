//! Divides the memory for unread data among tunnels. It counts the part of each window above the least one.
//!
//! Each taker gets only a part of the free rest. So tunnels without a reader leave less and less to the others, but never nothing.

use std::{collections::BTreeMap, sync::Arc};

use kernel::NodeId;
use parking_lot::Mutex;

use super::Group;

/// The budget of all tunnels of a node.
pub(super) const NODE_BUDGET: usize = 256 << 20;
/// The budget of one group: enough for 400 MB/s at a round-trip time of 80 ms.
pub(super) const GROUP_BUDGET: usize = 32 << 20;
/// A group may have one in so many of the bytes that other groups leave.
const GROUP_PART: usize = 4;
/// A tunnel may have one in so many of the bytes that the rest of its group leaves: alone, as much as the window of QUIC.
const TUNNEL_PART: usize = 8;

/// The bytes that tunnels have taken.
#[derive(Default)]
pub(super) struct Budget(Mutex<Taken>);

#[derive(Default)]
struct Taken {
    all: usize,
    groups: BTreeMap<(NodeId, Group), usize>,
}

/// Why a tunnel asks for bytes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Need {
    /// Data may come. Such tunnels get only the first half of each budget, since most of them stay idle.
    Precaution,
    /// Data flows.
    Transfer,
}

/// The bytes of one tunnel, which are free again when this is dropped.
pub(super) struct Account {
    budget: Arc<Budget>,
    group: (NodeId, Group),
    taken: usize,
}

impl Budget {
    pub(super) fn account(self: &Arc<Self>, peer: NodeId) -> Account {
        Account { budget: Arc::clone(self), group: (peer, Group::default()), taken: 0 }
    }

    #[cfg(test)]
    pub(super) fn taken(&self) -> usize {
        self.0.lock().all
    }
}

impl Account {
    /// Chooses the group, unless the tunnel has bytes of another one.
    pub(super) const fn join(&mut self, group: Group) {
        if self.taken == 0 {
            self.group.1 = group;
        }
    }

    /// Returns how many of the `wanted` bytes the tunnel may have from now on. `held` bytes are promised already, and stay taken.
    pub(super) fn resize(&mut self, need: Need, wanted: usize, held: usize) -> usize {
        let mut taken = self.budget.0.lock();
        let in_node = taken.all - self.taken;
        let in_group = taken.groups.get(&self.group).map_or(0, |all| all - self.taken);
        let free = match need {
            Need::Precaution => {
                (GROUP_BUDGET / 2).saturating_sub(in_group).min((NODE_BUDGET / 2).saturating_sub(in_node))
            }
            Need::Transfer => {
                let of_group = NODE_BUDGET.saturating_sub(in_node - in_group) / GROUP_PART;
                of_group.min(GROUP_BUDGET).saturating_sub(in_group)
            }
        };
        let allowed = wanted.min(free / TUNNEL_PART);
        self.taken = allowed.max(held);
        taken.all = in_node + self.taken;
        match in_group + self.taken {
            0 => taken.groups.remove(&self.group),
            all => taken.groups.insert(self.group, all),
        };
        allowed
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        if self.taken > 0 {
            self.resize(Need::Transfer, 0, 0);
        }
    }
}
