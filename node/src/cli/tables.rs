//! Defines the printed tables: the API path and the columns of each.

use std::{pin::pin, time::Duration};

use daemon::api::schema::{
    Allocation, Candidate, Contract, Federation, FederationMember, FederationNetwork, Flavour, Intent,
    IntroducedDomain, KeptAllocation, LibrarySubscription, Member, OwnFederator, Partner, PartnershipRequest, Peer,
    Proposal, Rating, Reservation, Revision, Router, SignedDecision, Status, Subscription, Token, Zone,
};
use kernel::{Span, Time};
use rear_proto::selector::SERVICE;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{
    Global, TableArgs,
    api_path::ApiPath,
    cells::{
        Cell, connected_count, count, federation_names, limits, places_of_kept, shared_with, short_id, short_node_id,
        silence, size, waiting,
    },
    client::Client,
    empty::{EmptyTable, EntriesAt},
    gpus, job, names,
    patient::PatientClient,
    response,
    terminal::{self, ShrinkableColumn},
};

/// Refresh interval of a watched table.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// A heading, and the function that formats a row's cell below it.
type Column<T> = (&'static str, fn(&T) -> String);

/// A table whose rows have type `T`.
pub(crate) struct Table<T: 'static> {
    path: &'static str,
    /// The text to print when the table has no rows.
    empty: EmptyTable,
    columns: &'static [Column<T>],
    /// The columns that may be cut so that a row fits the terminal, in the order in which they are cut.
    elastic: &'static [ShrinkableColumn],
    /// Returns a row's warning, if it has one; warnings are printed below the table.
    warning: fn(&T) -> Option<&str>,
    /// Returns a line about a row that has no column, since it seldom applies.
    note: fn(&T) -> Option<String>,
    /// Returns the key by which rows are sorted; those with the same key keep the daemon's order.
    order: fn(&T) -> (u32, Option<Time>),
}

impl<T: 'static> Table<T> {
    /// Defaults for the fields that most tables share.
    const PLAIN: Self = Self {
        path: "",
        empty: NOTHING,
        columns: &[],
        elastic: &[],
        warning: |_| None,
        note: |_| None,
        order: |_| (0, None),
    };
}

const NOTHING: EmptyTable = EmptyTable { text: "", remedy: None, kept: EntriesAt::Everywhere };

pub(crate) const STATUS: Table<Status> = Table {
    path: "/v1/status",
    columns: &[
        ("NAME", |it| it.name.cell()),
        ("NODE", |it| it.id.cell()),
        ("ROLE", |it| it.role.cell()),
        ("DOMAIN", |it| it.domain.name.cell()),
        ("MEMBERS", |it| it.members.cell()),
        ("SUPERNODES UP", |it| connected_count(it.supernodes.iter().map(|node| node.connected))),
        ("PARTNERS", |it| it.partners.cell()),
        ("FEDERATIONS", |it| federation_names(&it.federations)),
        ("CONTRACTS", |it| it.contracts.cell()),
        ("INTENTS", |it| it.intents.cell()),
        ("STARTS", |it| it.starts.cell()),
        ("VERSION", |it| it.version.cell()),
    ],
    warning: |it| it.warning.as_deref(),
    note: |it| {
        let size = if it.kept_bytes > 0 { format!(", {}", size(it.kept_bytes)) } else { String::new() };
        let kept = count(it.kept, "ended allocation");
        let kept = (it.kept > 0).then(|| format!("keeps the data of {kept}{size}: `tombolo allocations --state kept`"));
        it.gpus.iter().enumerate().map(gpus::own).chain(kept).reduce(|above, line| format!("{above}\n{line}"))
    },
    ..Table::PLAIN
};
pub(crate) const PEERS: Table<Peer> = Table {
    path: "/v1/peers",
    empty: EmptyTable { text: "no other node is known", ..NOTHING },
    columns: &[
        ("NAME", |it| it.name.cell()),
        ("NODE", |it| it.node.cell()),
        ("ROLE", |it| it.role.cell()),
        ("DOMAIN", |it| it.domain.cell()),
        ("REALM", |it| it.realm.cell()),
        ("CONNECTED", |it| it.connected.cell()),
        ("PATH", |it| it.connection.as_ref().map(|connection| connection.path().to_owned()).cell()),
        ("HEARD s AGO", |it| it.last_heard_s.cell()),
        ("ADDRESSES", |it| it.addresses.cell()),
    ],
    ..Table::PLAIN
};
pub(crate) const PARTNERS: Table<Partner> = Table {
    path: "/v1/partners",
    empty: EmptyTable {
        text: "this domain has no partners",
        remedy: Some("tombolo partner invite --name NAME"),
        kept: EntriesAt::AddedBySupernodes("has no known partners, and only a supernode can invite them"),
    },
    columns: &[
        ("PARTNER", |it| it.name.cell()),
        ("DOMAIN", |it| it.domain.cell()),
        ("STATE", |it| it.state.cell()),
        ("HEARD s AGO", |it| it.last_heard_s.cell()),
        ("MAY USE OURS", |it| it.used_by.cell()),
        ("WE MAY USE THEIRS", |it| it.uses.cell()),
        ("SUPERNODES UP", |it| connected_count(it.supernodes.iter().map(|node| node.connected))),
    ],
    ..Table::PLAIN
};
pub(crate) const REQUESTS: Table<PartnershipRequest> = Table {
    path: "/v1/partners/requests",
    empty: EmptyTable { text: "no domain has asked to become a partner", kept: EntriesAt::SupernodesOnly, ..NOTHING },
    columns: &[
        ("DOMAIN", |it| it.domain.cell()),
        ("FEDERATION ID", |it| it.key.cell()),
        ("SINCE s", |it| it.since_s.cell()),
        ("STATE", |it| it.state.cell()),
        ("MESSAGE", |it| it.message.cell()),
    ],
    ..Table::PLAIN
};
pub(crate) const KNOWN: Table<IntroducedDomain> = Table {
    path: "/v1/partners/known",
    empty: EmptyTable { text: "partners have named no other domains", kept: EntriesAt::SupernodesOnly, ..NOTHING },
    columns: &[
        ("DOMAIN", |it| it.domain.cell()),
        ("VIA", |it| it.via.cell()),
        ("FEDERATION ID", |it| it.federation_id.cell()),
        ("ADDRESS", |it| it.address.cell()),
    ],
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
        ("RAN s AGO", |it| it.ran_s_ago.cell()),
        ("OFFERS", |it| it.offers.cell()),
        ("NEW", |it| it.last.as_ref().map(|last| last.new.len()).cell()),
        ("CHANGED", |it| it.last.as_ref().map(|last| last.changed.len()).cell()),
        ("VANISHED", |it| it.last.as_ref().map(|last| last.vanished.len()).cell()),
        ("FAILURE", |it| it.failure.cell()),
    ],
    ..Table::PLAIN
};
pub(crate) const LIBRARY: Table<Revision> = Table {
    path: "/v1/library",
    empty: EmptyTable {
        text: "the library of this node is empty",
        remedy: Some("tombolo library publish NAME:REVISION FILE"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("ITEM", |it| it.item.cell()),
        ("REVISION", |it| it.revision.cell()),
        ("STATE", |it| it.state.cell()),
        ("SIZE", |it| size(it.bytes)),
        ("HERE", |it| format!("{} %", (it.present_bytes * 100).checked_div(it.bytes).unwrap_or(100))),
        ("FROM", |it| it.from.cell()),
        ("LICENCE", |it| it.licence.cell()),
        ("SHARED WITH", |it| it.shared_with.cell()),
    ],
    elastic: &[ShrinkableColumn { column: 1, min_width: 12 }, ShrinkableColumn { column: 0, min_width: 16 }],
    ..Table::PLAIN
};
pub(crate) const LIBRARY_SUBSCRIPTIONS: Table<LibrarySubscription> = Table {
    path: "/v1/library/subscriptions",
    empty: EmptyTable {
        text: "there are no subscriptions to libraries",
        remedy: Some("tombolo library subscribe PARTNER"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("SUBSCRIPTION", |it| it.id.cell()),
        ("PARTNER", |it| it.partner.cell()),
        ("ITEMS", |it| it.pattern.cell()),
        ("INTERVAL", |it| it.interval.cell()),
        ("FILES", |it| if it.files { "yes" } else { "no" }.to_owned()),
        ("ASKED s AGO", |it| it.asked_s_ago.cell()),
        ("FAILURE", |it| it.failure.cell()),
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
        ("ENDS IN s", |it| it.ends_in_s.cell()),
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
pub(crate) const MEMBERS: Table<Member> = Table {
    path: "/v1/domain/members",
    empty: EmptyTable { text: "no other member is known", ..NOTHING },
    columns: &[
        ("NAME", |it| it.name.cell()),
        ("NODE", |it| it.node.cell()),
        ("ROLE", |it| it.role.cell()),
        ("CONNECTED", |it| if it.revoked { "removed".to_owned() } else { it.connected.cell() }),
        ("CERTIFICATE ENDS IN s", |it| it.expires_in_s.cell()),
        ("REMOVED", |it| it.revoked.cell()),
        ("THIS NODE", |it| it.is_self.cell()),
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

pub(crate) const FLAVOURS: Table<Flavour> = Table {
    path: "/v1/flavours",
    empty: EmptyTable { text: "this node offers nothing", ..NOTHING },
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
    note: gpus::of_flavour,
    ..Table::PLAIN
};
pub(crate) const CANDIDATES: Table<Candidate> = Table {
    path: "/v1/candidates",
    empty: EmptyTable { text: "no other node's offers are known", remedy: Some("tombolo discover"), ..NOTHING },
    columns: &[
        ("FLAVOUR", |it| it.seen.flavour.id.cell()),
        ("PROVIDER", |it| short_node_id(&it.seen.flavour.provider)),
        ("DOMAIN", |it| it.seen.flavour.domain.cell()),
        ("KIND", |it| kind(&it.seen.flavour)),
        ("ARCH", |it| it.seen.flavour.characteristics.architecture.cell()),
        ("AVAILABLE", |it| it.seen.flavour.available.cell()),
        ("PRICE", |it| it.seen.flavour.price.rate.cell()),
        ("AGE s", |it| it.seen.age_s.cell()),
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
        ("PURCHASE WITHIN s", |it| it.purchase_within_s.cell()),
        ("STATE", |it| it.state.cell()),
    ],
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
        ("HEARD s AGO", |it| it.last_heard_at.map(|_| it.last_heard_s).cell()),
    ],
    ..Table::PLAIN
};
pub(crate) const TOKENS: Table<Token> = Table {
    path: "/v1/tokens",
    empty: EmptyTable {
        text: "there are no tokens besides api.token",
        remedy: Some("tombolo token create NAME --scope read"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("TOKEN", |it| it.name.cell()),
        ("SCOPE", |it| it.scope.to_string()),
        ("EXPIRES IN s", |it| it.expires_in_s.cell()),
    ],
    ..Table::PLAIN
};
pub(crate) const INTENTS: Table<Intent> = Table {
    path: "/v1/intents",
    empty: EmptyTable { text: "there are no intents", ..NOTHING },
    columns: &[
        ("INTENT", |it| short_id(&it.id)),
        ("NAME", |it| it.name.cell()),
        ("PHASE", |it| it.phase.cell()),
        ("STORY", |it| it.story.cell()),
        ("REASON", intent_reason),
    ],
    elastic: &[ShrinkableColumn { column: 4, min_width: 12 }, ShrinkableColumn { column: 1, min_width: 16 }],
    order: in_order,
    ..Table::PLAIN
};

pub(crate) const JOBS: Table<Intent> = Table {
    path: "/v1/intents",
    empty: EmptyTable { text: "there are no jobs with tasks", ..NOTHING },
    columns: &[
        ("NAME", |it| it.name.cell()),
        ("PHASE", |it| it.phase.cell()),
        ("TASKS", |it| it.tasks.as_ref().map(|tasks| tasks.count).cell()),
        ("STATE", job::state),
    ],
    elastic: &[ShrinkableColumn { column: 3, min_width: 12 }],
    order: in_order,
    ..Table::PLAIN
};

/// Sorts intents by their age, with the line of waiting ones at the end.
fn in_order(intent: &Intent) -> (u32, Option<Time>) {
    (intent.position.map_or(0, |position| position.number), intent.created_at)
}

/// Describes the data that a node keeps on an allocation.
fn kept_data(KeptAllocation { customer, workloads, bytes, left_s, .. }: &KeptAllocation) -> String {
    let size = bytes.map_or_else(String::new, |bytes| format!("{} ", size(bytes)));
    let customer = customer.map_or_else(|| "this node".to_owned(), |node| short_node_id(&node));
    format!("{size}of {} for {customer}, {} left", workloads.cell(), Span::secs(*left_s).rounded())
}

/// Returns the reason for the phase of an intent, or names a provider that is silent, or keeps its data.
fn intent_reason(intent: &Intent) -> String {
    let silent = || intent.workloads.iter().find_map(|workload| workload.silent.as_ref());
    if let Some(waiting) = waiting(intent) {
        return waiting;
    }
    match (&intent.reason, silent()) {
        (None, _) if intent.tasks.is_some() => job::state(intent),
        (None, Some(silent)) => silence(silent),
        (None, None) if !intent.kept.is_empty() => places_of_kept(intent).join("; "),
        (reason, _) => names::in_text(&reason.cell()),
    }
}

/// Prints a table, once or repeatedly until interrupted.
pub(crate) async fn show<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    args: &TableArgs,
) -> anyhow::Result<()> {
    show_some(global, table, args, |_| true).await
}

/// Prints the rows of a table that it `keeps`.
pub(crate) async fn show_some<T: DeserializeOwned + 'static>(
    global: &Global,
    table: &Table<T>,
    TableArgs { watch, state, limit }: &TableArgs,
    keeps: fn(&Value) -> bool,
) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let mut path = ApiPath::from(table.path);
    if let Some(state) = state {
        path = path.with_query("state", state)?;
    }
    if let Some(limit) = limit {
        path = path.with_query("limit", &limit.to_string())?;
    }
    let print_rows = async |value: &Value| match response::read::<Vec<T>>(value)?.as_slice() {
        [] if state.is_some() => Ok(terminal::print_line("no row is in this state")?),
        [] => Ok(terminal::print_line(&table.empty.message(global, &client).await?)?),
        rows => print(table, rows),
    };
    follow_rows(global, path, *watch, keeps, print_rows).await
}

/// Reads from the API and prints the response, once or repeatedly until interrupted. `print` prints it for people.
pub(crate) async fn follow(
    global: &Global,
    path: ApiPath,
    watch: bool,
    print: impl AsyncFn(&Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    follow_rows(global, path, watch, |_| true, print).await
}

async fn follow_rows(
    global: &Global,
    path: ApiPath,
    watch: bool,
    keeps: fn(&Value) -> bool,
    print: impl AsyncFn(&Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut closed = pin!(terminal::closed());
    let mut client = PatientClient::find(global)?;
    loop {
        let mut value = client.get(path.clone()).await?;
        value.as_array_mut().into_iter().for_each(|rows| rows.retain(keeps));
        if !global.json() {
            client.now().learn_names().await;
        }
        if watch && !global.json() {
            terminal::clear()?;
        }
        if global.json() {
            terminal::print_line(&if watch { value.to_string() } else { serde_json::to_string_pretty(&value)? })?;
        } else {
            print(&value).await?;
        }
        if !watch {
            return Ok(());
        }
        tokio::select! {
            () = tokio::time::sleep(REFRESH_INTERVAL) => {}
            error = &mut closed => return Err(error.into()),
        }
    }
}

/// Prints rows as a table.
pub(crate) fn print<T: 'static>(table: &Table<T>, rows: &[T]) -> anyhow::Result<()> {
    let headings: Vec<_> = table.columns.iter().map(|(heading, _)| *heading).collect();
    let cells = |row| table.columns.iter().map(|(_, cell)| cell(row)).collect();
    let mut sorted: Vec<_> = rows.iter().collect();
    sorted.sort_by_key(|row| (table.order)(row));
    terminal::table(&headings, &sorted.into_iter().map(cells).collect::<Vec<_>>(), table.elastic, terminal::width())?;
    rows.iter().filter_map(table.note).try_for_each(|note| terminal::print_line(&note))?;
    let warnings = rows.iter().filter_map(table.warning).map(terminal::escape_controls);
    warnings.into_iter().try_for_each(|warning| Ok(terminal::print_line(&format!("warning: {warning}"))?))
}
