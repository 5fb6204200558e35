//! The tables of offers, contracts and the resources under them.

use client::routes;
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
    route: Some(|| routes::flavours().into()),
    empty: EmptyTable { text: "this node isn't offering anything", ..NOTHING },
    columns: &[
        ("FLAVOUR", |flavour| flavour.id.cell()),
        ("DOMAIN", |flavour| flavour.domain.cell()),
        ("EPOCH", |flavour| flavour.epoch.cell()),
        ("KIND", kind),
        ("ARCH", |flavour| flavour.characteristics.architecture.cell()),
        ("BASE", |flavour| flavour.characteristics.base.cell()),
        ("AVAILABLE", |flavour| flavour.available.cell()),
        ("PRICE", |flavour| flavour.price.rate.cell()),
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
    route: Some(|| routes::candidates().into()),
    empty: EmptyTable {
        text: "no offers from other nodes have been found",
        remedy: Some("tombolo discover"),
        ..NOTHING
    },
    columns: &[
        ("FLAVOUR", |candidate| candidate.seen.flavour.id.cell()),
        ("PROVIDER", |candidate| short_node_id(&candidate.seen.flavour.provider)),
        ("DOMAIN", |candidate| candidate.seen.flavour.domain.cell()),
        ("KIND", |candidate| kind(&candidate.seen.flavour)),
        ("ARCH", |candidate| candidate.seen.flavour.characteristics.architecture.cell()),
        ("AVAILABLE", |candidate| candidate.seen.flavour.available.cell()),
        ("PRICE", |candidate| candidate.seen.flavour.price.rate.cell()),
        ("AGE", |candidate| duration(candidate.seen.age_s)),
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
    note: |candidate| gpus::of_flavour(&candidate.seen.flavour),
    ..Table::PLAIN
};

pub(crate) const RESERVATIONS: Table<Reservation> = Table {
    route: Some(|| routes::reservations().into()),
    empty: EmptyTable { text: "nothing is reserved", ..NOTHING },
    columns: &[
        ("RESERVATION", |reservation| reservation.id.cell()),
        ("FLAVOUR", |reservation| short_id(&reservation.flavour)),
        ("PARTITION", |reservation| reservation.partition.cell()),
        ("BUYER", |reservation| short_node_id(&reservation.buyer)),
        ("PURCHASE WITHIN", |reservation| duration(reservation.purchase_within_s)),
        ("STATE", |reservation| reservation.state.cell()),
        ("REQUEST", |reservation| short_id(&reservation.request)),
    ],
    narrowings: &[Shorten("RESERVATION"), Hide("FLAVOUR"), Hide("REQUEST"), Cut("PARTITION", 24)],
    ..Table::PLAIN
};

pub(crate) const CONTRACTS: Table<Contract> = Table {
    route: Some(|| routes::contracts().into()),
    empty: EmptyTable { text: "there are no contracts", ..NOTHING },
    columns: &[
        ("CONTRACT", |contract| short_id(&contract.id)),
        ("ROLE", |contract| contract.role.cell()),
        ("BUYER", |contract| short_node_id(&contract.buyer)),
        ("SELLER", |contract| short_node_id(&contract.seller)),
        ("STATE", |contract| contract.state.cell()),
        ("PARTITION", |contract| contract.partition.cell()),
        ("PRICE", |contract| contract.price.cell()),
        ("REASON", |contract| contract.reason.cell()),
        ("REQUEST", |contract| short_id(&contract.request)),
        ("BACKED BY", |contract| short_id(&contract.backed_by)),
        ("ENDED", |contract| contract.ended.map(|at| local(at).strftime("%b %d %H:%M").to_string()).cell()),
    ],
    narrowings: &[
        Hide("BACKED BY"),
        HideUsual("ENDED", "-"),
        Hide("REQUEST"),
        Hide("ROLE"),
        Hide("REASON"),
        Cut("PARTITION", 12),
        HideUsual("PRICE", "0 EUR/hour"),
        Hide("ENDED"),
    ],
    ..Table::PLAIN
};

pub(crate) const ALLOCATIONS: Table<Allocation> = Table {
    route: Some(|| routes::allocations().into()),
    empty: EmptyTable { text: "nothing is allocated", ..NOTHING },
    columns: &[
        ("ALLOCATION", |allocation| allocation.id.cell()),
        ("TYPE", |allocation| allocation.kind.cell()),
        ("STATUS", |allocation| allocation.status.cell()),
        ("CONTRACT", |allocation| short_id(&allocation.contract)),
        ("RESOURCES", |allocation| allocation.resources.cell()),
        ("KEPT DATA", |allocation| allocation.kept.as_ref().map_or_else(|| None::<String>.cell(), kept_data)),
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
    route: Some(|| routes::routers().into()),
    empty: EmptyTable { text: "there are no virtual routers", ..NOTHING },
    columns: &[
        ("CONTRACT", |router| router.contract.cell()),
        ("TOWARDS CONSUMER", |router| short_node_id(&router.towards_borrower)),
        ("TOWARDS PROVIDER", |router| short_node_id(&router.towards_provider)),
        ("STREAMS", |router| match router.max_streams {
            Some(most) => format!("{} of {most}", router.streams),
            None => router.streams.cell(),
        }),
        ("BYTES UP", |router| router.bytes_up.cell()),
        ("BYTES DOWN", |router| router.bytes_down.cell()),
    ],
    narrowings: &[Shorten("CONTRACT")],
    ..Table::PLAIN
};

pub(crate) const RATINGS: Table<Rating> = Table {
    route: Some(|| routes::ratings().into()),
    empty: EmptyTable { text: "there are no ratings yet", ..NOTHING },
    columns: &[
        ("PEER", |rating| short_node_id(&rating.peer)),
        ("SCORE", |rating| rating.score.cell()),
        ("CONTRACTS", |rating| rating.contracts.cell()),
        ("FAILURES", |rating| rating.failures.cell()),
        ("ROUND TRIP ms", |rating| rating.round_trip_ms.cell()),
        ("HEARD", |rating| ago(rating.last_heard_at.map(|_| rating.last_heard_s))),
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
    let borrower = kept.borrower.map_or_else(|| unnamed.to_owned(), |node| short_node_id(&node));
    let left = Span::secs(kept.left_s).rounded();
    let time = match kept {
        KeptAllocation { unknown: true, .. } => "never expires".to_owned(),
        KeptAllocation { overdue: true, .. } => "overdue".to_owned(),
        KeptAllocation { becomes_overdue: true, .. } => format!("{left} left, then overdue"),
        KeptAllocation { .. } => format!("{left} left"),
    };
    format!("{size}of {} for {borrower}, {time}", kept.workloads.cell())
}
