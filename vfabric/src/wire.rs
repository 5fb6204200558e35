//! The requests and responses in a contract's channel, and their encoding. No other file of this crate names an
//! extension.
//!
//! Most of their fields travel as numbered extensions.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, Resources, Span};
use manager_messages::{DataTerms, Deployment, Keep};
use rear_proto::{
    Epoch, Extensions, Refusal,
    data::{DataOptions, Deletion, VolumeState},
    extensions::{Extension, deployed, fabric_request as request, resource_offer as offer},
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    lending::NoticeCause,
    limits::MAX_EXTENSION,
    wire::codec,
    workload::{LogLine, Status},
};
use serde::Serialize;

use crate::data_status::DataStatus;

// `read_report` and `write_report` serve both the Status request and the `Deployed` response, so these extensions must
// have the same numbers in both messages.
const _: () = assert!(
    request::VERSION.number() == deployed::VERSION.number()
        && request::CAUSE.number() == deployed::CAUSE.number()
        && request::VOLUME_USE.number() == deployed::VOLUME_USE.number()
        && request::WARNINGS.number() == deployed::WARNINGS.number()
        && request::VOLUME_CAPACITIES.number() == deployed::VOLUME_CAPACITIES.number()
);

/// A request to the other party of a contract. A `version` tells which of two requests was sent later.
#[derive(Debug)]
pub(crate) enum Request {
    /// Opens the peering. The id is only for the record, because the channel determines the contract.
    Open {
        contract: ContractId,
    },
    Deploy {
        workload: Box<Deployment>,
        options: DataOptions,
        version: Option<Epoch>,
    },
    Undeploy {
        workload: String,
        keep: Keep,
        wants_log: bool,
        version: Option<Epoch>,
    },
    Logs {
        workload: String,
        from: u64,
        wait: Span,
    },
    /// From the provider. If the owner of the machine has evicted the workload, `eviction` is the explanation.
    Status {
        workload: String,
        report: Report,
        notice: Option<(Span, NoticeCause)>,
        eviction: Option<String>,
    },
    /// From the provider, which has restarted, and so has forgotten its peerings and workloads.
    Restarted {
        version: Option<Epoch>,
    },
    /// From either party.
    Close,
}

#[derive(Debug, Clone)]
pub(crate) enum Response {
    Offer(Box<Offer>),
    Deployed(Report),
    /// The provider lacks this component or bundle.
    Missing(Digest),
    /// Also the response to an Undeploy that wants the log. `used` is then as in `Done`.
    Logs {
        lines: Vec<LogLine>,
        next: u64,
        used: BTreeMap<String, u64>,
    },
    /// After an Undeploy, `used` has the bytes that are left in each volume.
    Done {
        used: BTreeMap<String, u64>,
    },
    Refused(Refusal),
}

/// What a provider tells the owner of a replica.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(crate) status: Status,
    pub(crate) data: DataStatus,
    pub(crate) version: Option<Epoch>,
}

/// The provider's confirmation that a peering is open.
#[derive(Debug, Clone)]
pub(crate) struct Offer {
    pub(crate) resources: Resources,
    pub(crate) runtimes: Vec<String>,
    pub(crate) version: Option<Epoch>,
    /// The time until the provider takes its capacity back, and its reason.
    pub(crate) notice: Option<(Span, NoticeCause)>,
    pub(crate) terms: Terms,
}

/// What a provider promises under a contract.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Terms {
    /// How the provider treats data after the contract; `None` if it keeps none.
    pub(crate) data: Option<DataTerms>,
    /// The longest grace period that the provider gives a workload.
    pub(crate) longest_grace: Span,
}

impl Request {
    pub(crate) fn decode(message: FabricRequestMessage) -> Self {
        let extensions = &message.extensions;
        let version = request::VERSION.read(extensions);
        match message.request {
            FabricRequest::ResourceRequest { contract } => Self::Open { contract },
            FabricRequest::Deploy(workload) => {
                Self::Deploy { workload: Box::new(workload.into()), options: DataOptions::read(extensions), version }
            }
            FabricRequest::Undeploy { workload } => {
                let keep = match (request::KEEP_DATA.read(extensions), request::WANTED.read(extensions)) {
                    (Some(()), Some(())) => Keep::Wanted,
                    (Some(()), None) => Keep::Data,
                    (None, _) => Keep::Nothing(Deletion::Owner),
                };
                let wants_log = request::WANTS_LOG.read(extensions).is_some();
                Self::Undeploy { workload, keep, wants_log, version }
            }
            FabricRequest::Logs { workload, from, wait } => Self::Logs { workload, from, wait },
            FabricRequest::Status { workload, status } => Self::Status {
                workload,
                report: read_report(status, request::VOLUMES, extensions),
                notice: request::NOTICE.read(extensions),
                eviction: request::EVICTION.read(extensions),
            },
            FabricRequest::Returned => Self::Restarted { version },
            FabricRequest::Close => Self::Close,
        }
    }

    pub(crate) fn encode(self) -> FabricRequestMessage {
        let mut extensions = Extensions::new();
        let to = &mut extensions;
        let request = match self {
            Self::Open { contract } => FabricRequest::ResourceRequest { contract },
            Self::Deploy { workload, options, version } => {
                write(to, request::VERSION, version);
                options.write(to);
                FabricRequest::Deploy((*workload).into())
            }
            Self::Undeploy { workload, keep, wants_log, version } => {
                write(to, request::VERSION, version);
                mark(to, request::KEEP_DATA, keep >= Keep::Data);
                mark(to, request::WANTED, keep >= Keep::Wanted);
                mark(to, request::WANTS_LOG, wants_log);
                FabricRequest::Undeploy { workload }
            }
            Self::Logs { workload, from, wait } => FabricRequest::Logs { workload, from, wait },
            Self::Status { workload, report, notice, eviction } => {
                write(to, request::NOTICE, notice);
                write(to, request::EVICTION, eviction);
                FabricRequest::Status { workload, status: write_report(to, request::VOLUMES, report) }
            }
            Self::Restarted { version } => {
                write(to, request::VERSION, version);
                FabricRequest::Returned
            }
            Self::Close => FabricRequest::Close,
        };
        FabricRequestMessage { request, tell: false, extensions }
    }
}

impl Response {
    pub(crate) const DONE: Self = Self::Done { used: BTreeMap::new() };

    pub(crate) fn decode(message: FabricResponseMessage) -> Self {
        let extensions = &message.extensions;
        match message.answer {
            FabricResponse::ResourceOffer { resources, runtimes } => Self::Offer(Box::new(Offer {
                resources,
                runtimes,
                version: offer::VERSION.read(extensions),
                notice: offer::NOTICE.read(extensions),
                terms: read_terms(extensions),
            })),
            FabricResponse::Deployed(status) => Self::Deployed(read_report(status, deployed::VOLUMES, extensions)),
            FabricResponse::Missing(digest) => Self::Missing(digest),
            FabricResponse::Logs { lines, next } => Self::Logs { lines, next, used: read_volume_use(extensions) },
            FabricResponse::Done => Self::Done { used: read_volume_use(extensions) },
            FabricResponse::Refused(refusal) => Self::Refused(refusal),
        }
    }

    /// Returns the message without the steps of its story, which the agent adds.
    pub(crate) fn encode(self) -> FabricResponseMessage {
        let mut extensions = Extensions::new();
        let to = &mut extensions;
        let answer = match self {
            Self::Offer(offer) => {
                let Offer { resources, runtimes, version, notice, terms } = *offer;
                write(to, offer::VERSION, version);
                write(to, offer::NOTICE, notice);
                write_terms(to, terms);
                FabricResponse::ResourceOffer { resources, runtimes }
            }
            Self::Deployed(report) => FabricResponse::Deployed(write_report(to, deployed::VOLUMES, report)),
            Self::Missing(digest) => FabricResponse::Missing(digest),
            Self::Logs { lines, next, used } => {
                write(to, deployed::VOLUME_USE, fitting(used));
                FabricResponse::Logs { lines, next }
            }
            Self::Done { used } => {
                write(to, deployed::VOLUME_USE, fitting(used));
                FabricResponse::Done
            }
            Self::Refused(refusal) => FabricResponse::Refused(refusal),
        };
        FabricResponseMessage { answer, steps: Vec::new(), extensions }
    }
}

fn read_terms(extensions: &Extensions) -> Terms {
    let becomes_overdue = offer::OVERDUE.read(extensions).is_some();
    let data = offer::DATA.read(extensions);
    Terms {
        data: data.map(|(kept_for, is_there)| DataTerms { kept_for, is_there, becomes_overdue }),
        longest_grace: offer::LONGEST_GRACE.read(extensions).unwrap_or_default(),
    }
}

fn write_terms(to: &mut Extensions, terms: Terms) {
    offer::LONGEST_GRACE.write(to, &terms.longest_grace);
    if let Some(data) = terms.data {
        mark(to, offer::OVERDUE, data.becomes_overdue);
        if data.kept_for > Span::ZERO {
            offer::DATA.write(to, &(data.kept_for, data.is_there));
        }
    }
}

/// Reads a report from a message. `state` is the extension for the state of the volumes, which is the only part of a
/// report that depends on the type of the message.
fn read_report<M>(status: Status, state: Extension<M, VolumeState>, extensions: &Extensions) -> Report {
    let mut warnings = request::WARNINGS.read(extensions).unwrap_or_default();
    warnings.retain(|warning| is_printable(warning));
    let data = DataStatus {
        state: state.read(extensions),
        used: read_volume_use(extensions),
        capacities: request::VOLUME_CAPACITIES.read(extensions).into_iter().flatten().collect(),
        warnings,
    };
    Report { status: status.read_cause(extensions), data, version: request::VERSION.read(extensions) }
}

/// Writes the extensions of a report, and returns the status, which travels in the message itself.
fn write_report<M>(to: &mut Extensions, state: Extension<M, VolumeState>, report: Report) -> Status {
    let Report { status, data, version } = report;
    write(to, request::VERSION, version);
    write(to, request::CAUSE, status.cause());
    write(to, state, data.state);
    write(to, request::VOLUME_USE, fitting(data.used));
    write(to, request::VOLUME_CAPACITIES, fitting(data.capacities));
    write(to, request::WARNINGS, fitting(data.warnings));
    status
}

fn read_volume_use(extensions: &Extensions) -> BTreeMap<String, u64> {
    request::VOLUME_USE.read(extensions).into_iter().flatten().filter(|(key, _)| is_printable(key)).collect()
}

/// Returns whether a provider's text is safe to show in a terminal.
fn is_printable(text: &str) -> bool {
    !text.contains(char::is_control)
}

fn write<M, T>(to: &mut Extensions, extension: Extension<M, T>, value: Option<T>) {
    if let Some(value) = &value {
        extension.write(to, value);
    }
}

/// Writes a flag: an extension without a value, which is present if the flag is set.
fn mark<M>(to: &mut Extensions, extension: Extension<M, ()>, is_set: bool) {
    if is_set {
        extension.write(to, &());
    }
}

/// Returns as many of the first items as fit into an extension; `None` if that leaves no items.
fn fitting<T: Serialize>(items: impl IntoIterator<Item = T>) -> Option<Vec<T>> {
    let mut items = Vec::from_iter(items);
    while codec::size(&items) > MAX_EXTENSION {
        items.pop();
    }
    if items.is_empty() { None } else { Some(items) }
}
