//! The key and the state of each kind of row, by which callers choose parts of lists.

use super::{
    Allocation, ApplicationBackups, Candidate, Contract, Eviction, Federation, Flavour, HostedVolume, HostedWorkload,
    Intent, IntentEvent, IntroducedDomain, KeptFolder, Lending, LibrarySubscription, ListedPartner, LoanStatus,
    Machine, Member, NodePoint, Obstacle, PartnershipRequest, Peer, Pool, QueueEntry, Rating, Reachability, Receipt,
    ReplicaGpu, Reservation, Revision, Router, RunningWorkload, Status, StoredWorkload, Subscription, Token, UsageSum,
    User, VirtualNode, Volume, Zone,
};

/// A row of a list.
pub trait Row {
    /// The form of [`key`](Self::key), with the names of its fields.
    const KEY: &'static str;
    /// The field with the state; `None` if such rows have none.
    const STATE: Option<&'static str>;

    /// Returns the text that no other row of its list has.
    fn key(&self) -> String;

    /// Returns a shorter name, which works as the key while no other row has it.
    fn short_key(&self) -> Option<String>;

    /// Returns its state, if it has one.
    fn state(&self) -> Option<&str>;
}

/// Implements [`Row`]: `Type, |row| "FORM" => (format of the key), short: …, "field" => state;`.
macro_rules! rows {
    ($($row:ty, |$it:ident| $form:literal => ($($key:tt)*) $(,
        short: $short:expr)? $(, $field:literal => $state:expr)?;)*) => {$(
        impl Row for $row {
            const KEY: &'static str = $form;
            const STATE: Option<&'static str> = rows!(@or_none $(Some($field))?);

            fn key(&self) -> String {
                let $it = self;
                format!($($key)*)
            }

            fn short_key(&self) -> Option<String> {
                rows!(@or_none $({ let $it = self; $short })?)
            }

            fn state(&self) -> Option<&str> {
                rows!(@or_none $({ let $it = self; $state })?)
            }
        }
    )*};
    (@or_none) => { None };
    (@or_none $value:expr) => { $value };
}

rows! {
    Allocation, |row| "id" => ("{}", row.id), "status" => Some(row.status.name());
    ApplicationBackups, |row| "application" => ("{}", row.application);
    Candidate, |row| "id/provider" => ("{}/{}", row.seen.flavour.id, row.seen.flavour.provider),
        short: Some(row.seen.flavour.id.to_string());
    Contract, |row| "id" => ("{}", row.id), "state" => Some(row.state.name());
    Eviction, |row| "id" => ("{}", row.id), short: Some(row.name.clone());
    KeptFolder, |row| "name/digest/borrower" => ("{}/{}/{}", row.name, row.digest, row.borrower.as_deref().or(row.lab.as_deref()).unwrap_or_default()),
        short: Some(row.name.clone());
    Federation, |row| "id" => ("{}", row.id), "state" => Some(row.state.name());
    Flavour, |row| "id" => ("{}", row.id);
    HostedVolume, |row| "allocation/workload/name" => ("{}/{}/{}", row.allocation, row.workload, row.name),
        "state" => Some(&row.state);
    HostedWorkload, |row| "contract/workload" => ("{}/{}", row.contract, row.workload),
        short: Some(row.contract.to_string()), "status" => row.status.as_deref();
    Intent, |row| "id" => ("{}", row.id), "phase" => Some(row.phase.name());
    IntentEvent, |row| "at/kind/workload" => ("{}/{}/{}",
        row.at.0, row.kind, row.workload.as_deref().unwrap_or_default()),
        "kind" => Some(&row.kind);
    IntroducedDomain, |row| "federationId/via" => ("{}/{}", row.federation_id, row.via),
        short: Some(row.domain.clone());
    Lending, |row| "customer" => ("{}", row.borrower);
    LibrarySubscription, |row| "id" => ("{}", row.id);
    ListedPartner, |row| "name" => ("{}", row.partner.name), short: row.partner.domain.clone(),
        "state" => Some(row.partner.state.name());
    LoanStatus, |row| "direction/partner/zone" => ("{}/{}/{}", row.direction, row.partner, row.zone),
        short: Some(row.partner.clone()), "state" => Some(row.state.name());
    Machine, |row| "id" => ("{}", row.id), short: row.name.clone(), "state" => Some(row.state.name());
    Member, |row| "node" => ("{}", row.node);
    NodePoint, |row| "at" => ("{}", row.at.0);
    Obstacle, |row| "what" => ("{}", row.what);
    PartnershipRequest, |row| "key" => ("{}", row.key), short: Some(row.domain.clone()), "state" => Some(&row.state);
    Peer, |row| "node" => ("{}", row.node);
    Pool, |row| "id" => ("{}", row.id), short: Some(row.name.clone());
    QueueEntry, |row| "id" => ("{}", row.id), "state" => Some(row.state.name());
    Rating, |row| "peer" => ("{}", row.peer);
    Reachability, |row| "node" => ("{}", row.node);
    Receipt, |row| "month/node/signedAt" => ("{}/{}/{}", row.month, row.sides[1].node, row.sides[1].signed_at.0);
    ReplicaGpu, |row| "workload/number" => ("{}/{}", row.workload, row.number), short: Some(row.workload.clone());
    Reservation, |row| "id" => ("{}", row.id), "state" => Some(row.state.name());
    Revision, |row| "item:revision" => ("{}:{}", row.item, row.revision),
        short: Some(row.digest.map_or_else(|| row.item.clone(), |digest| digest.to_string())),
        "state" => Some(&row.state);
    Router, |row| "contract" => ("{}", row.contract);
    RunningWorkload, |row| "contract/workload" => ("{}/{}", row.scope(), row.workload), short: Some(row.name.clone()),
        "state" => Some(row.state.name());
    Status, |row| "id" => ("{}", row.id);
    StoredWorkload, |row| "id/name" => ("{}/{}", row.id, row.name), short: Some(row.name.clone()),
        "state" => Some(&row.state);
    Subscription, |row| "id" => ("{}", row.id);
    Token, |row| "name" => ("{}", row.name);
    VirtualNode, |row| "id" => ("{}", row.id), "phase" => Some(&row.phase);
    UsageSum, |row| "month/day/partner/user/direction/currency" => ("{}/{}/{}",
        [&row.month, &row.day, &row.partner, &row.user].map(|part| part.as_deref().unwrap_or_default()).join("/"),
        row.direction, row.currency.map(|currency| currency.to_string()).unwrap_or_default());
    User, |row| "name" => ("{}", row.name);
    Volume, |row| "id" => ("{}", row.id), short: Some(row.name.clone()), "state" => Some(row.state.name());
    Zone, |row| "owner/zone" => ("{}/{}", row.owner, row.zone), short: Some(row.zone.clone()),
        "state" => Some(row.state.name());
}
