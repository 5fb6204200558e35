//! The key and the state of each kind of row, by which callers choose parts of lists.

use super::{
    Allocation, ApplicationBackups, Candidate, Contract, Eviction, Federation, Flavour, HostedVolume, HostedWorkload,
    Intent, IntentEvent, IntroducedDomain, Lending, LibrarySubscription, ListedPartner, LoanStatus, Member, NodePoint,
    Obstacle, PartnershipRequest, Peer, Pool, Rating, Reachability, Receipt, ReplicaGpu, Reservation, Revision, Router,
    RunningWorkload, Status, StoredWorkload, Subscription, Token, UsageSum, User, VirtualNode, Volume, Zone,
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
    ($($row:ty, |$it:ident| $form:literal => ($($key:tt)*) $(, short: $short:expr)? $(, $field:literal => $state:expr)?;)*) => {$(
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
    Allocation, |it| "id" => ("{}", it.id), "status" => Some(it.status.name());
    ApplicationBackups, |it| "application" => ("{}", it.application);
    Candidate, |it| "id/provider" => ("{}/{}", it.seen.flavour.id, it.seen.flavour.provider),
        short: Some(it.seen.flavour.id.to_string());
    Contract, |it| "id" => ("{}", it.id), "state" => Some(it.state.name());
    Eviction, |it| "id" => ("{}", it.id), short: Some(it.name.clone());
    Federation, |it| "id" => ("{}", it.id), "state" => Some(it.state.name());
    Flavour, |it| "id" => ("{}", it.id);
    HostedVolume, |it| "allocation/workload/name" => ("{}/{}/{}", it.allocation, it.workload, it.name),
        "state" => Some(&it.state);
    HostedWorkload, |it| "contract/workload" => ("{}/{}", it.contract, it.workload),
        short: Some(it.contract.to_string()), "status" => it.status.as_deref();
    Intent, |it| "id" => ("{}", it.id), "phase" => Some(it.phase.name());
    IntentEvent, |it| "at/kind/workload" => ("{}/{}/{}", it.at.0, it.kind, it.workload.as_deref().unwrap_or_default()),
        "kind" => Some(&it.kind);
    IntroducedDomain, |it| "federationId/via" => ("{}/{}", it.federation_id, it.via), short: Some(it.domain.clone());
    Lending, |it| "customer" => ("{}", it.customer);
    LibrarySubscription, |it| "id" => ("{}", it.id);
    ListedPartner, |it| "name" => ("{}", it.partner.name), short: it.partner.domain.clone(),
        "state" => Some(it.partner.state.name());
    LoanStatus, |it| "direction/partner/zone" => ("{}/{}/{}", it.direction, it.partner, it.zone),
        short: Some(it.partner.clone()), "state" => Some(it.state.name());
    Member, |it| "node" => ("{}", it.node);
    NodePoint, |it| "at" => ("{}", it.at.0);
    Obstacle, |it| "what" => ("{}", it.what);
    PartnershipRequest, |it| "key" => ("{}", it.key), short: Some(it.domain.clone()), "state" => Some(&it.state);
    Peer, |it| "node" => ("{}", it.node);
    Pool, |it| "id" => ("{}", it.id), short: Some(it.name.clone());
    Rating, |it| "peer" => ("{}", it.peer);
    Reachability, |it| "node" => ("{}", it.node);
    Receipt, |it| "month/node/signedAt" => ("{}/{}/{}", it.month, it.sides[1].node, it.sides[1].signed_at.0);
    ReplicaGpu, |it| "workload/number" => ("{}/{}", it.workload, it.number), short: Some(it.workload.clone());
    Reservation, |it| "id" => ("{}", it.id), "state" => Some(it.state.name());
    Revision, |it| "item:revision" => ("{}:{}", it.item, it.revision),
        short: Some(it.digest.map_or_else(|| it.item.clone(), |digest| digest.to_string())), "state" => Some(&it.state);
    Router, |it| "contract" => ("{}", it.contract);
    RunningWorkload, |it| "contract/workload" => ("{}/{}", it.scope(), it.workload), short: Some(it.name.clone()),
        "state" => Some(it.state.name());
    Status, |it| "id" => ("{}", it.id);
    StoredWorkload, |it| "id/name" => ("{}/{}", it.id, it.name), short: Some(it.name.clone()),
        "state" => Some(&it.state);
    Subscription, |it| "id" => ("{}", it.id);
    Token, |it| "name" => ("{}", it.name);
    VirtualNode, |it| "id" => ("{}", it.id), "phase" => Some(&it.phase);
    UsageSum, |it| "month/day/partner/user/direction/currency" => ("{}/{}/{}",
        [&it.month, &it.day, &it.partner, &it.user].map(|it| it.as_deref().unwrap_or_default()).join("/"),
        it.direction, it.currency.map(|it| it.to_string()).unwrap_or_default());
    User, |it| "name" => ("{}", it.name);
    Volume, |it| "id" => ("{}", it.id), short: Some(it.name.clone()), "state" => Some(it.state.name());
    Zone, |it| "owner/zone" => ("{}/{}", it.owner, it.zone), short: Some(it.zone.clone()), "state" => Some(it.state.name());
}
