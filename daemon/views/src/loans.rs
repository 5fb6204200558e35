//! What this domain lends and borrows, with limits and usage. Only supernodes know it.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_schema::{Amounts, Limits, LoanDirection, LoanState, LoanStatus, Rate};
use federation::{
    interconnect::{Phase, Role},
    messages::PartnerView,
};
use kernel::{DomainKey, NodeId, Resource, Resources, Time};
use rear_proto::{
    Flavour, Kind,
    lending::Closed,
    local::Side,
    operator::{Nodes, Quota, ZoneId},
    partner::PartnerState,
    price::Price,
};

/// The partners that are connected through their supernodes, by name.
type Partners = BTreeMap<String, PartnerView>;

/// Returns the loans to others, and then those from others.
pub fn table(managers: &Managers, now: Time) -> Vec<LoanStatus> {
    let Some(own) = managers.federation.status(now) else { return Vec::new() };
    let partners: Partners = managers.federation.partners(now).map(|partner| (partner.name.clone(), partner)).collect();
    let mut rows = lent(managers, now, own.node, &partners);
    rows.sort_by(|a, b| a.partner.cmp(&b.partner));
    rows.extend(partners.values().flat_map(|provider| borrowed(managers, now, provider)));
    rows
}

/// Returns what a partner has reserved in a zone, or the storage that it really occupies on this machine if that is more.
pub fn used(managers: &Managers, partner: &DomainKey, zone: &ZoneId) -> Resources {
    let reserved = managers.federation.zones().taken(partner, zone);
    let whole_mebibytes = managers.rear.occupied_by(*partner, zone).to_units() >> 20 << 20;
    Resources { storage: kernel::Quantity::bytes(whole_mebibytes).max(reserved.storage), ..reserved }
}

/// Returns the amounts of the limited resources.
pub fn limits(resources: &Resources) -> Limits {
    let limited = Resource::ALL.into_iter().filter(|resource| resources.of(*resource) != Quota::UNLIMITED);
    limited.map(|resource| (resource.name().into(), resources.of(resource))).collect()
}

fn lent(managers: &Managers, now: Time, me: NodeId, partners: &Partners) -> Vec<LoanStatus> {
    let federation = &managers.federation;
    let mut rows = Vec::new();
    for (id, zone) in federation.interconnect().zones() {
        let machine = machine(id, &zone.nodes);
        let offers = managers.discovery.offers_of_domain().filter(|offer| zone.nodes.contain(offer));
        let offers: Vec<&Flavour> = offers.map(|offer| &**offer).collect();
        let closed = if machine == Some(me) { managers.rear.closed() } else { pause(offers.iter().copied()) };
        let prices = if machine == Some(me) {
            prices(managers.rear.flavours().collect::<Vec<_>>().iter())
        } else {
            prices(offers.into_iter())
        };
        for loan in federation.loans(id) {
            let invited_until = loan.invited_until.filter(|until| *until > now && !loan.has_joined);
            let partner = partners.get(&loan.borrower);
            let state = match invited_until {
                Some(_) => LoanState::Invited,
                None if loan.has_joined => {
                    state(partner, partner.is_none_or(|partner| partner.state == PartnerState::On), closed)
                }
                None if loan.is_partner => LoanState::Pending,
                None => continue,
            };
            let key = federation.interconnect().named(&loan.borrower);
            let reserved = key.map(|key| used(managers, &key, id));
            let is_measured = machine == Some(me) && loan.limit.storage != Quota::UNLIMITED;
            rows.push(LoanStatus {
                direction: LoanDirection::Lent,
                partner: loan.borrower,
                zone: id.to_string(),
                machine: machine
                    .map(|node| federation.own_domain().name(&node).map_or_else(|| node.short(), str::to_owned)),
                state,
                limit: limits(&loan.limit),
                used: Amounts(reserved.unwrap_or_default()),
                stored_bytes: key.filter(|_| is_measured).map(|key| managers.rear.filled_by(key, id)),
                invited_until,
                pool: loan.pool,
                prices: prices.clone(),
                resumes_at: closed.and_then(|closed| closed.until),
            });
        }
    }
    rows
}

fn borrowed(managers: &Managers, now: Time, provider: &PartnerView) -> Vec<LoanStatus> {
    let relationship = managers.federation.interconnect().relationship(&provider.domain.key);
    let Some(relationship) =
        relationship.filter(|relationship| relationship.federation(Role::Borrower) != Phase::Planned)
    else {
        return Vec::new();
    };
    let is_provider = |node: NodeId| provider.supernodes.iter().any(|(party, _)| party.node == node);
    let bought =
        managers.contract.contracts().filter(|contract| contract.state.is_live() && contract.role == Side::Consumer);
    let bought: Vec<_> = bought.filter(|contract| is_provider(contract.seller)).collect();
    let offers = managers.discovery.candidates(now).map(|candidate| candidate.flavour);
    let offers: Vec<_> = offers.filter(|offer| is_provider(offer.provider.node)).collect();
    let granted = relationship.offered().filter_map(|(zone, _)| Some((zone, relationship.granted(zone)?)));
    let rows = granted.enumerate().map(|(number, (zone, grant))| {
        // Only the offer says which zone a contract is in. Once that has expired, the contract counts for the first one.
        let is_inside = |seller: NodeId, offer| {
            managers.discovery.zone_of(&seller, offer).map_or(number == 0, |found| found == zone.as_str())
        };
        let contracts = bought.iter().filter(|contract| is_inside(contract.seller, contract.flavour));
        let inside = offers.iter().copied().filter(|offer| is_inside(offer.provider.node, offer.id));
        let closed = pause(inside.clone());
        LoanStatus {
            direction: LoanDirection::Borrowed,
            partner: provider.name.clone(),
            zone: zone.to_string(),
            machine: None,
            state: state(Some(provider), provider.grants_access != Some(false), closed),
            limit: limits(&grant.quota.limit),
            used: Amounts(
                contracts.fold(Resources::default(), |sum, contract| sum.saturating_add(&contract.partition)),
            ),
            stored_bytes: None,
            invited_until: None,
            pool: None,
            prices: prices(inside),
            resumes_at: closed.and_then(|closed| closed.until),
        }
    });
    rows.collect()
}

/// Returns the machine of a zone that `lend` has created.
fn machine(zone: &ZoneId, nodes: &Nodes) -> Option<NodeId> {
    let Nodes::Listed(nodes) = nodes else { return None };
    nodes.first().copied().filter(|node| federation::loan_zone(node) == zone.as_str())
}

/// Returns the different prices of the offers that aren't free of charge.
fn prices<'a>(offers: impl Iterator<Item = &'a Flavour>) -> Vec<Rate> {
    let mut prices = Vec::new();
    for offer in offers.filter(|offer| !offer.properties.is_domain_only()) {
        let Price { amount, currency, period, .. } = offer.price;
        let price = Rate { amount, currency, period: period.name().into() };
        if amount.0 > 0 && !prices.contains(&price) {
            prices.push(price);
        }
    }
    prices
}

/// Returns the pause that ends first, if all of the offers are paused.
fn pause<'a>(offers: impl Iterator<Item = &'a Flavour>) -> Option<Closed> {
    let machines = offers.filter(|offer| matches!(offer.kind, Kind::K8Slice(_)));
    let all: Option<Vec<_>> = machines.map(|offer| offer.lending.closed).collect();
    all?.into_iter().min_by_key(|closed| (closed.until.is_none(), closed.until))
}

/// Returns the state of a loan that its borrower has accepted.
fn state(partner: Option<&PartnerView>, has_access: bool, closed: Option<Closed>) -> LoanState {
    if !has_access || partner.is_some_and(|partner| partner.ban_reason.is_some()) {
        LoanState::Suspended
    } else if closed.is_some() {
        LoanState::Paused
    } else if partner.is_some_and(|partner| partner.supernodes.iter().all(|(_, is_connected)| !is_connected)) {
        LoanState::Offline
    } else {
        LoanState::Active
    }
}
