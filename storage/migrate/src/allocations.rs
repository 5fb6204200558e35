//! Rewrites allocations.

use kernel::{AllocationId, ContractId, Resources, Span, Time};
use rear::{Allocation, Custody, Expiry, KeptData, Role, Status};
use rear_proto::wire::codec;
use serde::Deserialize;

use crate::decode;

#[derive(Deserialize)]
struct V4 {
    id: AllocationId,
    role: Role,
    status: Status,
    contract: Option<ContractId>,
    resources: Resources,
    _returns: bool,
    kept: Option<(Time, Span, u64)>,
    devices: Vec<String>,
}

/// Turns version 4 into version 5. REAR fills in the custody at its first start.
pub(crate) fn add_custody(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let V4 { id, role, status, contract, resources, kept, devices, .. } = decode(bytes)?;
    let kept = kept.map(|(since, left, bytes)| KeptData { since, left, bytes, expiry: Expiry::Deletion });
    Ok(codec::encode(&(id, role, status, contract, resources, kept, devices, Custody::default())))
}

/// Turns version 8 into version 9, in which the data of a sale stays until its borrower has upgraded too.
pub(crate) fn await_upgrade(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let mut allocation: Allocation = decode(&[bytes, &[0]].concat())?;
    allocation.awaits_upgrade = matches!(allocation.role, Role::Node { .. });
    // Earlier versions also let data expire that its owner had not deleted.
    if let Some(kept) = &mut allocation.kept {
        kept.expiry = kept.expiry.max(Expiry::Overdue);
    }
    Ok(codec::encode(&allocation))
}
