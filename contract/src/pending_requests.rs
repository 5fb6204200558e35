//! Pending requests to other nodes, and the purpose of each.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, ContractId, Key, OutgoingRequestId, Rebase, Time, rebase};

use crate::record::OrderName;

/// Requests that wait for a response.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests {
    open: BTreeMap<OutgoingRequestId, Purpose>,
    last: u64,
}

/// The purpose of a request.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// RESERVE or PURCHASE for the order with this key.
    Buy(Key),
    /// RENEW for this contract.
    Renew(ContractId),
    /// RELEASE for this order.
    Release(OrderName),
    /// RELEASE that asks the next hop to vacate what backs this sale.
    Vacate(OrderName),
    /// RELEASE that withdraws a standby order.
    WithdrawStandby,
    /// KEEPALIVE.
    Keepalive { sent: Time, contracts: Vec<ContractId> },
}

rebase!(PendingRequests: open);

impl Rebase for Purpose {
    fn rebase(&mut self, set: &ClockCorrection) {
        match self {
            Self::Keepalive { sent, .. } => sent.rebase(set),
            Self::Buy(_) | Self::Renew(_) | Self::Release(_) | Self::Vacate(_) | Self::WithdrawStandby => {}
        }
    }
}

impl PendingRequests {
    /// Assigns a number to a request, and remembers its purpose.
    pub(crate) fn register(&mut self, purpose: Purpose) -> OutgoingRequestId {
        self.last += 1;
        let request_id = OutgoingRequestId(self.last);
        self.open.insert(request_id, purpose);
        request_id
    }

    /// Returns the purpose of a request when its first response arrives, and forgets it.
    pub(crate) fn take_purpose(&mut self, request_id: &OutgoingRequestId) -> Option<Purpose> {
        self.open.remove(request_id)
    }
}
