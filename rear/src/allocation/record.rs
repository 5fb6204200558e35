//! Reads the stored versions of an allocation. Early versions lack the custody, which the first start fills in.

use kernel::{AllocationId, ContractId, FlavourId, Key, NodeId, Resources, Span, Time};
use rear_proto::{Epoch, Record, price::Rate, wire::codec};
use serde::Deserialize;

use super::{Allocation, Expiry, KeptData, Role, Status};

impl Record for Allocation {
    const VERSION: u16 = 9;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        let mut allocation = Self::read_earlier(version, bytes)?;
        allocation.awaits_upgrade = matches!(allocation.role, Role::Node { .. });
        // Earlier versions also let data expire that its owner had not deleted.
        if let Some(kept) = &mut allocation.kept {
            kept.expiry = kept.expiry.max(Expiry::Overdue);
        }
        Ok(allocation)
    }
}

impl Allocation {
    fn read_earlier(version: u16, bytes: &[u8]) -> Result<Self, String> {
        // From version 5 on, each version only appends fields, so it is enough to append their defaults to the row.
        if version == 5 {
            // `is_slot` and `guest`: the allocation is firm.
            let missing = codec::encode(&(false, None::<()>));
            return Self::read_earlier(6, &[bytes, &missing].concat());
        }
        if version == 6 {
            // `workload` and `tenure`.
            let missing = codec::encode(&(None::<Key>, None::<()>));
            return Self::read_earlier(7, &[bytes, &missing].concat());
        }
        if version == 7 {
            // `provider`, which the first start takes from the contract.
            let missing = codec::encode(&None::<NodeId>);
            return Self::read_earlier(8, &[bytes, &missing].concat());
        }
        if version == 8 {
            // `awaits_upgrade`.
            let missing = codec::encode(&false);
            return codec::decode(&[bytes, &missing].concat()).map_err(|error| error.to_string());
        }

        let V4 { id, role, status, contract, resources, kept, devices, .. } = match version {
            1 => v1::read(bytes)?,
            2 => V4::decode(bytes, &codec::encode(&(false, None::<()>, Vec::<String>::new())))?,
            3 => V4::decode(bytes, &codec::encode(&Vec::<String>::new()))?,
            4 => V4::decode(bytes, &[])?,
            _ => return Err(format!("unknown version {version}")),
        };
        let kept = kept.map(|(since, left, bytes)| KeptData { since, left, bytes, expiry: Expiry::Deletion });
        Ok(Self { status, contract, kept, devices, ..Self::new(id, role, resources) })
    }
}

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

impl V4 {
    /// Decodes a row, after appending the encoded defaults of the fields that are `missing` from the row's version.
    fn decode(bytes: &[u8], missing: &[u8]) -> Result<Self, String> {
        codec::decode(&[bytes, missing].concat()).map_err(|error| error.to_string())
    }
}

/// Version 1, in which the type Forwarding had no seller. No row of that type was ever written in this version.
mod v1 {
    use super::{AllocationId, ContractId, Deserialize, Epoch, FlavourId, Key, NodeId, Rate, Resources, Status, codec};

    #[derive(Deserialize)]
    struct Allocation {
        id: AllocationId,
        role: Role,
        status: Status,
        contract: Option<ContractId>,
        resources: Resources,
    }

    #[derive(Deserialize)]
    enum Role {
        Node { flavour: FlavourId, buyer: NodeId, price: Rate, granted: Epoch },
        VirtualNode { key: Key, seller: NodeId, price: Rate, origin: Option<Key> },
        Forwarding { buyer: NodeId },
        Local { flavour: FlavourId, origin: Key },
    }

    pub(super) fn read(bytes: &[u8]) -> Result<super::V4, String> {
        let Allocation { id, role, status, contract, resources } =
            codec::decode(bytes).map_err(|error| error.to_string())?;
        let role = match role {
            Role::Node { flavour, buyer, price, granted } => super::Role::Node { flavour, buyer, price, granted },
            Role::VirtualNode { key, seller, price, origin } => super::Role::VirtualNode { key, seller, price, origin },
            Role::Local { flavour, origin } => super::Role::Local { flavour, origin },
            Role::Forwarding { buyer } => {
                return Err(format!("allocation {id} relays a purchase for {buyer}, but has no seller"));
            }
        };
        Ok(super::V4 { id, role, status, contract, resources, _returns: false, kept: None, devices: Vec::new() })
    }
}
