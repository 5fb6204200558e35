//! The tables of partners, zones, subscriptions and federations.

use daemon::api::schema::{
    Federation, FederationMember, FederationNetwork, IntroducedDomain, ListedPartner, OwnFederator, Partner,
    PartnershipRequest, Proposal, SignedDecision, Subscription, Zone, ZoneState,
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
    path: "/v1/partners",
    empty: EmptyTable {
        text: "this domain has no partners",
        remedy: Some("tombolo lend"),
        kept: EntriesAt::AddedBySupernodes("has no known partners, and only a supernode can invite them"),
    },
    columns: &[
        ("PARTNER", |it| it.partner.name.cell()),
        ("DOMAIN", |it| it.partner.domain.cell()),
        ("STATE", |it| it.partner.state.cell() + if trouble(it).is_some() { " (trouble)" } else { "" }),
        ("HEARD", |it| ago(it.partner.last_heard_s)),
        ("MAY USE OURS", |it| it.partner.used_by.cell()),
        ("WE MAY USE THEIRS", |it| their_zones(&it.partner)),
        ("SUPERNODES UP", |it| connected_count(it.partner.supernodes.iter().map(|node| node.connected))),
    ],
    narrowings: &[Hide("SUPERNODES UP"), Hide("DOMAIN")],
    note: |it| Some(format!("{}: {}", it.partner.name, crate::terminal::escape_controls(trouble(it)?))),
    ..Table::PLAIN
};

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
    path: "/v1/partners/requests",
    empty: EmptyTable { text: "no domain has asked to become a partner", kept: EntriesAt::SupernodesOnly, ..NOTHING },
    columns: &[
        ("DOMAIN", |it| it.domain.cell()),
        ("FEDERATION ID", |it| it.key.cell()),
        ("SINCE", |it| duration(it.since_s)),
        ("STATE", |it| it.state.cell()),
        ("MESSAGE", |it| it.message.cell()),
    ],
    ..Table::PLAIN
};

pub(crate) const KNOWN: Table<IntroducedDomain> = Table {
    path: "/v1/partners/known",
    empty: EmptyTable {
        text: "partners haven't introduced any other domains",
        kept: EntriesAt::SupernodesOnly,
        ..NOTHING
    },
    columns: &[
        ("DOMAIN", |it| it.domain.cell()),
        ("VIA", |it| it.via.cell()),
        ("FEDERATION ID", |it| it.federation_id.cell()),
        ("ADDRESS", |it| it.address.cell()),
    ],
    narrowings: &[Hide("ADDRESS")],
    ..Table::PLAIN
};

pub(crate) const FEDERATOR: Table<OwnFederator> = Table {
    columns: &[
        ("FEDERATION ID", |it| it.federator.federation_id.cell()),
        ("OPERATOR", |it| it.federator.operator.cell()),
        ("COUNTRY", |it| it.federator.country.cell()),
        ("MCC", |it| it.federator.mcc.cell()),
        ("MNC", |it| it.federator.mnc.cell()),
        ("LOCATOR", |it| it.federator.locator.cell()),
        ("GATEWAY", |it| it.gateway.cell()),
    ],
    ..Table::PLAIN
};

pub(crate) const ZONES: Table<Zone> = Table {
    path: "/v1/zones",
    empty: EmptyTable {
        text: "there are no zones",
        remedy: Some("tombolo zone create NAME --node NODE"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("ZONE", |it| it.zone.cell()),
        ("OWNER", |it| it.owner.cell()),
        ("STATE", |it| it.state.cell()),
        ("NODES", |it| it.nodes.cell()),
        ("WHERE", |it| it.place.cell()),
        ("SHARED WITH", |it| it.own.as_ref().map(shared_with).cell()),
        ("LIMIT", |it| it.offered.as_ref().and_then(|it| it.limit.as_ref()).map(limits).cell()),
    ],
    narrowings: &[Hide("WHERE"), Hide("NODES"), Cut("SHARED WITH", 16)],
    note: registration_hint,
    warning: |it| it.warning.as_deref(),
    ..Table::PLAIN
};

pub(crate) const SUBSCRIPTIONS: Table<Subscription> = Table {
    path: "/v1/subscriptions",
    empty: EmptyTable {
        text: "there are no subscriptions",
        remedy: Some("tombolo subscription add PARTNER --every 30s"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("SUBSCRIPTION", |it| it.id.cell()),
        ("PARTNER", |it| it.partner.cell()),
        ("SELECTOR", |it| match &it.flavour {
            Some(flavour) => format!("offer {}", short_id(flavour)),
            None => it.selector.cell(),
        }),
        ("INTERVAL", |it| it.interval.cell()),
        ("RAN", |it| ago(it.ran_s_ago)),
        ("OFFERS", |it| it.offers.cell()),
        ("NEW", |it| it.last.as_ref().map(|last| last.new.len()).cell()),
        ("CHANGED", |it| it.last.as_ref().map(|last| last.changed.len()).cell()),
        ("VANISHED", |it| it.last.as_ref().map(|last| last.vanished.len()).cell()),
        ("FAILURE", |it| it.failure.cell()),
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
    path: "/v1/federations",
    empty: EmptyTable {
        text: "there are no federations",
        remedy: Some("tombolo federation propose create NAME --members PARTNERS"),
        kept: EntriesAt::AddedBySupernodes("has no known federations, and only a supernode can propose them"),
    },
    columns: &[
        ("FEDERATION", |it| it.name.cell()),
        ("ID", |it| short_id(&it.id)),
        ("STATE", |it| it.state.cell()),
        ("POLICY", |it| it.policy.cell()),
        ("MEMBERS", |it| it.members.len().cell()),
        ("OPEN PROPOSALS", |it| it.proposals.len().cell()),
        ("NETWORKS", |it| it.networks.iter().map(|network| network.name.clone()).collect::<Vec<_>>().cell()),
    ],
    narrowings: &[Hide("ID"), Cut("NETWORKS", 12)],
    ..Table::PLAIN
};

pub(crate) const FELLOWS: Table<FederationMember> = Table {
    columns: &[
        ("MEMBER", |it| it.domain.cell()),
        ("KEY", |it| short_id(&it.key)),
        ("INITIATOR", |it| it.initiator.cell()),
        ("JOINED BY", |it| short_id(&it.joined_by)),
    ],
    ..Table::PLAIN
};

pub(crate) const NETWORKS: Table<FederationNetwork> = Table {
    columns: &[("NETWORK", |it| it.name.cell()), ("MEMBERS", |it| it.members.cell()), ("NAMES", |it| it.names.cell())],
    ..Table::PLAIN
};

pub(crate) const PROPOSALS: Table<Proposal> = Table {
    columns: &[
        ("OPEN PROPOSAL", |it| short_id(&it.id)),
        ("PURPOSE", |it| it.purpose.cell()),
        ("ABOUT", |it| it.about.cell()),
        ("BY", |it| it.by.cell()),
        ("YES", |it| it.yes.cell()),
        ("NO", |it| it.no.cell()),
        ("ELECTORS", |it| it.electorate.cell()),
        ("ENDS IN", |it| duration(it.ends_in_s)),
    ],
    ..Table::PLAIN
};

pub(crate) const DECISIONS: Table<SignedDecision> = Table {
    columns: &[
        ("DECIDED", |it| short_id(&it.proposal)),
        ("PURPOSE", |it| it.purpose.cell()),
        ("ABOUT", |it| it.about.cell()),
        ("OUTCOME", |it| it.outcome.cell()),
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
