//! The tables of partners, zones, subscriptions and federations.

use client::routes;
use daemon::api::schema::{
    Federation, FederationMember, FederationNetwork, IntroducedDomain, ListedPartner, OwnFederator, Partner,
    Partnership, PartnershipRequest, Proposal, SignedDecision, Subscription, Zone, ZoneState,
};

use super::{
    NOTHING, Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, ago, connected_count, count, duration, limits, shared_with, short_id},
    terminal::Narrowing::{Cut, Hide, Shorten},
};

pub(crate) const PARTNERS: Table<ListedPartner> = Table {
    route: Some(|| routes::partners().into()),
    empty: EmptyTable {
        text: "this domain has no partners",
        remedy: Some("tombolo lend"),
        kept: EntriesAt::AddedBySupernodes("has no known partners, and only a supernode can invite them"),
    },
    columns: &[
        ("PARTNER", |row| row.partner.name.cell()),
        ("DOMAIN", |row| row.partner.domain.cell()),
        ("STATE", |row| row.partner.state.cell() + if trouble(row).is_some() { " (trouble)" } else { "" }),
        ("HEARD", |row| ago(row.partner.last_heard_s)),
        ("MAY USE OURS", our_zones),
        ("WE MAY USE THEIRS", |row| their_zones(&row.partner)),
        ("SUPERNODES UP", |row| supernodes_up(&row.partner)),
    ],
    narrowings: &[Hide("SUPERNODES UP"), Hide("DOMAIN")],
    note: |row| match (trouble(row), &row.former_pool) {
        _ if let Some(other) = row.partner.supernodes.iter().find_map(|node| node.other_version.as_ref()) => {
            Some(other.sentence(&row.partner.name).cell())
        }
        (Some(trouble), _) => Some(format!("{}: {}", row.partner.name, trouble.cell())),
        (None, Some(pool)) => Some(format!("{}: you no longer share pool {}", row.partner.name, pool.cell())),
        (None, None) => None,
    },
    ..Table::PLAIN
};

fn our_zones(ListedPartner { partner, former_pool, .. }: &ListedPartner) -> String {
    let has_lost_access = former_pool.is_some() && partner.dealings.our_zones == Some(0);
    (partner.used_by && !has_lost_access).cell()
}

fn supernodes_up(partner: &Partner) -> String {
    if partner.state == Partnership::On {
        return "unknown".to_owned();
    }
    connected_count(partner.supernodes.iter().map(|node| node.connected))
}

/// Returns the trouble with a partner that has no connected nodes, whose state would otherwise hide it.
fn trouble(listed: &ListedPartner) -> Option<&str> {
    listed.trouble.as_deref().filter(|_| listed.partner.supernodes.is_empty())
}

/// Returns the number of a partner's zones that this domain uses. Only the supernode that manages the partner knows it.
fn their_zones(Partner { uses, dealings, .. }: &Partner) -> String {
    match (uses, dealings.their_zones.zip(dealings.registered_zones)) {
        (Some(true), Some((0, _))) => "no zone shared".to_owned(),
        (Some(true), Some((shared, registered))) if registered < shared => {
            format!("{registered} of {}", count(shared, "zone"))
        }
        (Some(true), Some((shared, _))) => count(shared, "zone"),
        (Some(_), _) | (None, Some(_)) => uses.cell(),
        (None, None) => "see supernode".to_owned(),
    }
}

pub(crate) const REQUESTS: Table<PartnershipRequest> = Table {
    route: Some(|| routes::partner_requests().into()),
    empty: EmptyTable { text: "no domain has asked to become a partner", kept: EntriesAt::SupernodesOnly, ..NOTHING },
    columns: &[
        ("DOMAIN", |request| request.domain.cell()),
        ("FEDERATION ID", |request| request.key.cell()),
        ("SINCE", |request| duration(request.since_s)),
        ("STATE", |request| request.state.cell()),
        ("MESSAGE", |request| request.message.cell()),
    ],
    ..Table::PLAIN
};

pub(crate) const KNOWN: Table<IntroducedDomain> = Table {
    route: Some(|| routes::known_domains().into()),
    empty: EmptyTable {
        text: "partners haven't introduced any other domains",
        kept: EntriesAt::SupernodesOnly,
        ..NOTHING
    },
    columns: &[
        ("DOMAIN", |introduction| introduction.domain.cell()),
        ("VIA", |introduction| introduction.via.cell()),
        ("FEDERATION ID", |introduction| introduction.federation_id.cell()),
        ("ADDRESS", |introduction| introduction.address.cell()),
    ],
    narrowings: &[Hide("ADDRESS")],
    ..Table::PLAIN
};

pub(crate) const FEDERATOR: Table<OwnFederator> = Table {
    columns: &[
        ("FEDERATION ID", |row| row.federator.federation_id.cell()),
        ("OPERATOR", |row| row.federator.operator.cell()),
        ("COUNTRY", |row| row.federator.country.cell()),
        ("MCC", |row| row.federator.mcc.cell()),
        ("MNC", |row| row.federator.mnc.cell()),
        ("LOCATOR", |row| row.federator.locator.cell()),
        ("GATEWAY", |row| row.gateway.cell()),
    ],
    ..Table::PLAIN
};

pub(crate) const ZONES: Table<Zone> = Table {
    route: Some(|| routes::zones().into()),
    empty: EmptyTable {
        text: "there are no zones",
        remedy: Some("tombolo zone create NAME --node NODE"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("ZONE", |zone| zone.zone.cell()),
        ("OWNER", |zone| zone.owner.cell()),
        ("STATE", |zone| zone.state.cell()),
        ("NODES", |zone| zone.nodes.cell()),
        ("WHERE", |zone| zone.place.cell()),
        ("SHARED WITH", |zone| zone.own.as_ref().map(shared_with).cell()),
        ("LIMIT", |zone| zone.offered.as_ref().and_then(|offered| offered.limit.as_ref()).map(limits).cell()),
    ],
    narrowings: &[Hide("WHERE"), Hide("NODES"), Cut("SHARED WITH", 16)],
    note: registration_hint,
    warning: |zone| zone.warning.as_deref(),
    ..Table::PLAIN
};

pub(crate) const SUBSCRIPTIONS: Table<Subscription> = Table {
    route: Some(|| routes::subscriptions().into()),
    empty: EmptyTable {
        text: "there are no subscriptions",
        remedy: Some("tombolo subscription add PARTNER --every 30s"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("SUBSCRIPTION", |subscription| subscription.id.cell()),
        ("PARTNER", |subscription| subscription.partner.cell()),
        ("SELECTOR", |subscription| match &subscription.flavour {
            Some(flavour) => format!("offer {}", short_id(flavour)),
            None => subscription.selector.cell(),
        }),
        ("INTERVAL", |subscription| subscription.interval.cell()),
        ("RAN", |subscription| ago(subscription.ran_s_ago)),
        ("OFFERS", |subscription| subscription.offers.cell()),
        ("NEW", |subscription| subscription.last.as_ref().map(|last| last.new.len()).cell()),
        ("CHANGED", |subscription| subscription.last.as_ref().map(|last| last.changed.len()).cell()),
        ("VANISHED", |subscription| subscription.last.as_ref().map(|last| last.vanished.len()).cell()),
        ("FAILURE", |subscription| subscription.failure.cell()),
    ],
    narrowings: &[
        Shorten("SUBSCRIPTION"),
        Hide("VANISHED"),
        Hide("CHANGED"),
        Hide("NEW"),
        Cut("SELECTOR", 12),
        Cut("FAILURE", 12),
    ],
    ..Table::PLAIN
};

pub(crate) const FEDERATIONS: Table<Federation> = Table {
    route: Some(|| routes::federations().into()),
    empty: EmptyTable {
        text: "there are no federations",
        remedy: Some("tombolo federation propose create NAME --members PARTNERS"),
        kept: EntriesAt::AddedBySupernodes("has no known federations, and only a supernode can propose them"),
    },
    columns: &[
        ("FEDERATION", |federation| federation.name.cell()),
        ("ID", |federation| short_id(&federation.id)),
        ("STATE", |federation| federation.state.cell()),
        ("POLICY", |federation| federation.policy.cell()),
        ("MEMBERS", |federation| federation.members.len().cell()),
        ("OPEN PROPOSALS", |federation| federation.proposals.len().cell()),
        ("NETWORKS", |federation| {
            federation.networks.iter().map(|network| network.name.clone()).collect::<Vec<_>>().cell()
        }),
    ],
    narrowings: &[Hide("ID"), Cut("NETWORKS", 12)],
    ..Table::PLAIN
};

pub(crate) const FELLOWS: Table<FederationMember> = Table {
    columns: &[
        ("MEMBER", |member| member.domain.cell()),
        ("KEY", |member| short_id(&member.key)),
        ("INITIATOR", |member| member.initiator.cell()),
        ("JOINED BY", |member| short_id(&member.joined_by)),
    ],
    ..Table::PLAIN
};

pub(crate) const NETWORKS: Table<FederationNetwork> = Table {
    columns: &[
        ("NETWORK", |network| network.name.cell()),
        ("MEMBERS", |network| network.members.cell()),
        ("NAMES", |network| network.names.cell()),
    ],
    ..Table::PLAIN
};

pub(crate) const PROPOSALS: Table<Proposal> = Table {
    columns: &[
        ("OPEN PROPOSAL", |proposal| short_id(&proposal.id)),
        ("PURPOSE", |proposal| proposal.purpose.cell()),
        ("ABOUT", |proposal| proposal.about.cell()),
        ("BY", |proposal| proposal.by.cell()),
        ("YES", |proposal| proposal.yes.cell()),
        ("NO", |proposal| proposal.no.cell()),
        ("ELECTORS", |proposal| proposal.electorate.cell()),
        ("ENDS IN", |proposal| duration(proposal.ends_in_s)),
    ],
    ..Table::PLAIN
};

pub(crate) const DECISIONS: Table<SignedDecision> = Table {
    columns: &[
        ("DECIDED", |decision| short_id(&decision.proposal)),
        ("PURPOSE", |decision| decision.purpose.cell()),
        ("ABOUT", |decision| decision.about.cell()),
        ("OUTCOME", |decision| decision.outcome.cell()),
    ],
    ..Table::PLAIN
};

/// Returns the command that makes a partner's zone usable, unless this domain has registered the zone.
pub(crate) fn registration_hint(zone: &Zone) -> Option<String> {
    let name = zone.zone.cell();
    let partner = zone.owner.cell();
    (zone.offered.is_some() && zone.state == ZoneState::Planned)
        .then(|| format!("{partner} shares a zone; to use it, run `tombolo zone register {name} --partner {partner}`"))
}
