//! The tables of offers, contracts and the resources under them.

use daemon::api::schema::{Allocation, Candidate, Contract, Flavour, KeptAllocation, Rating, Reservation, Router};
use kernel::Span;
use rear_proto::selector::SERVICE;

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell, ago, duration, local, short_id, short_node_id, size},
    cli::output::gpus,
    terminal::Narrowing::{Cut, Hide, HideUsual, Shorten},
};

pub(crate) const FLAVOURS: Table<Flavour> = Table {
    path: "/v1/flavours",
    empty: EmptyTable { text: "this node isn't offering anything", ..NOTHING },
    columns: &[
        ("FLAVOUR", |it| it.id.cell()),
        ("DOMAIN", |it| it.domain.cell()),
        ("EPOCH", |it| it.epoch.cell()),
        ("KIND", kind),
        ("ARCH", |it| it.characteristics.architecture.cell()),
        ("BASE", |it| it.characteristics.base.cell()),
        ("AVAILABLE", |it| it.available.cell()),
        ("PRICE", |it| it.price.rate.cell()),
    ],
    narrowings: &[
        Shorten("FLAVOUR"),
        Hide("EPOCH"),
        Hide("DOMAIN"),
        HideUsual("KIND", "K8Slice"),
        Hide("BASE"),
        Hide("ARCH"),
        Cut("AVAILABLE", 24),
    ],
    note: gpus::of_flavour,
    ..Table::PLAIN
};

pub(crate) const CANDIDATES: Table<Candidate> = Table {
    path: "/v1/candidates",
    empty: EmptyTable {
        text: "no offers from other nodes have been found",
        remedy: Some("tombolo discover"),
        ..NOTHING
    },
    columns: &[
        ("FLAVOUR", |it| it.seen.flavour.id.cell()),
        ("PROVIDER", |it| short_node_id(&it.seen.flavour.provider)),
        ("DOMAIN", |it| it.seen.flavour.domain.cell()),
        ("KIND", |it| kind(&it.seen.flavour)),
        ("ARCH", |it| it.seen.flavour.characteristics.architecture.cell()),
        ("AVAILABLE", |it| it.seen.flavour.available.cell()),
        ("PRICE", |it| it.seen.flavour.price.rate.cell()),
        ("AGE", |it| duration(it.seen.age_s)),
    ],
    narrowings: &[
        Shorten("FLAVOUR"),
        Hide("AGE"),
        HideUsual("KIND", "K8Slice"),
        Hide("ARCH"),
        Cut("AVAILABLE", 24),
        Cut("PROVIDER", 10),
        Hide("DOMAIN"),
    ],
    note: |it| gpus::of_flavour(&it.seen.flavour),
    ..Table::PLAIN
};

pub(crate) const RESERVATIONS: Table<Reservation> = Table {
    path: "/v1/reservations",
    empty: EmptyTable { text: "nothing is reserved", ..NOTHING },
    columns: &[
        ("RESERVATION", |it| it.id.cell()),
        ("FLAVOUR", |it| short_id(&it.flavour)),
        ("PARTITION", |it| it.partition.cell()),
        ("BUYER", |it| short_node_id(&it.buyer)),
        ("PURCHASE WITHIN", |it| duration(it.purchase_within_s)),
        ("STATE", |it| it.state.cell()),
    ],
    narrowings: &[Shorten("RESERVATION"), Hide("FLAVOUR"), Cut("PARTITION", 24)],
    ..Table::PLAIN
};

pub(crate) const CONTRACTS: Table<Contract> = Table {
    path: "/v1/contracts",
    empty: EmptyTable { text: "there are no contracts", ..NOTHING },
    columns: &[
        ("CONTRACT", |it| short_id(&it.id)),
        ("ROLE", |it| it.role.cell()),
        ("BUYER", |it| short_node_id(&it.buyer)),
        ("SELLER", |it| short_node_id(&it.seller)),
        ("STATE", |it| it.state.cell()),
        ("PARTITION", |it| it.partition.cell()),
        ("PRICE", |it| it.price.cell()),
        ("REASON", |it| it.reason.cell()),
        ("BACKED BY", |it| short_id(&it.backed_by)),
        ("ENDED", |it| it.ended.map(|at| local(at).strftime("%b %d %H:%M").to_string()).cell()),
    ],
    narrowings: &[
        Hide("BACKED BY"),
        HideUsual("ENDED", "-"),
        Hide("ROLE"),
        Hide("REASON"),
        Cut("PARTITION", 12),
        HideUsual("PRICE", "0 EUR/hour"),
        Hide("ENDED"),
    ],
    ..Table::PLAIN
};

pub(crate) const ALLOCATIONS: Table<Allocation> = Table {
    path: "/v1/allocations",
    empty: EmptyTable { text: "nothing is allocated", ..NOTHING },
    columns: &[
        ("ALLOCATION", |it| it.id.cell()),
        ("TYPE", |it| it.kind.cell()),
        ("STATUS", |it| it.status.cell()),
        ("CONTRACT", |it| short_id(&it.contract)),
        ("RESOURCES", |it| it.resources.cell()),
        ("KEPT DATA", |it| it.kept.as_ref().map_or_else(|| None::<String>.cell(), kept_data)),
    ],
    narrowings: &[
        Shorten("ALLOCATION"),
        HideUsual("KEPT DATA", "-"),
        Hide("CONTRACT"),
        Cut("KEPT DATA", 24),
        Cut("RESOURCES", 12),
    ],
    ..Table::PLAIN
};

pub(crate) const ROUTERS: Table<Router> = Table {
    path: "/v1/routers",
    empty: EmptyTable { text: "there are no virtual routers", ..NOTHING },
    columns: &[
        ("CONTRACT", |it| it.contract.cell()),
        ("TOWARDS CONSUMER", |it| short_node_id(&it.towards_consumer)),
        ("TOWARDS PROVIDER", |it| short_node_id(&it.towards_provider)),
        ("STREAMS", |it| match it.max_streams {
            Some(most) => format!("{} of {most}", it.streams),
            None => it.streams.cell(),
        }),
        ("BYTES UP", |it| it.bytes_up.cell()),
        ("BYTES DOWN", |it| it.bytes_down.cell()),
    ],
    narrowings: &[Shorten("CONTRACT")],
    ..Table::PLAIN
};

pub(crate) const RATINGS: Table<Rating> = Table {
    path: "/v1/ratings",
    empty: EmptyTable { text: "there are no ratings yet", ..NOTHING },
    columns: &[
        ("PEER", |it| short_node_id(&it.peer)),
        ("SCORE", |it| it.score.cell()),
        ("CONTRACTS", |it| it.contracts.cell()),
        ("FAILURES", |it| it.failures.cell()),
        ("ROUND TRIP ms", |it| it.round_trip_ms.cell()),
        ("HEARD", |it| ago(it.last_heard_at.map(|_| it.last_heard_s))),
    ],
    ..Table::PLAIN
};

/// Returns the kind of a flavour, with the name of an offered service.
fn kind(flavour: &Flavour) -> String {
    match flavour.properties.additional.get(SERVICE) {
        Some(service) => format!("{} {}", flavour.kind.cell(), service.cell()),
        None => flavour.kind.cell(),
    }
}

/// Describes the data that a node keeps on an allocation.
fn kept_data(kept: &KeptAllocation) -> String {
    let size = kept.bytes.map_or_else(|| "data ".to_owned(), |bytes| format!("{} ", size(bytes)));
    let unnamed = if kept.unknown { "an unknown owner" } else { "this node" };
    let customer = kept.customer.map_or_else(|| unnamed.to_owned(), |node| short_node_id(&node));
    let left = Span::secs(kept.left_s).rounded();
    let time = match kept {
        KeptAllocation { unknown: true, .. } => "never expires".to_owned(),
        KeptAllocation { overdue: true, .. } => "overdue".to_owned(),
        KeptAllocation { becomes_overdue: true, .. } => format!("{left} left, then overdue"),
        KeptAllocation { .. } => format!("{left} left"),
    };
    format!("{size}of {} for {customer}, {time}", kept.workloads.cell())
}
