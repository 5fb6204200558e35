//! A change that waits for providers to confirm that they have room for it.
//!
//! A workload with volumes can't go elsewhere, so nothing stops until its provider has answered a *probe*, which also
//! holds the additional capacity. A proposal is not stored, because the user gets no response until it is applied.

use std::collections::BTreeMap;

use kernel::{RequestId, Span, Ticket};
use rear_proto::{Code, Refusal};

use super::revision::Revision;
use crate::{
    context::{Context, TimerKind},
    intent::Intent,
    messages::Effect,
};

/// How long a proposal waits for providers. This is shorter than the time for which clients wait for a response.
const PROBE_TIMEOUT: Span = Span::secs(8);

#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) ticket: Ticket,
    pub(crate) revision: Revision,
    /// The intent as its user has submitted it, with the latest logins.
    pub(crate) submitted: Option<Intent>,
    /// The probes, each with the name of its workload, or with `None` once the provider has confirmed it.
    probes: BTreeMap<RequestId, Option<String>>,
}

impl Proposal {
    pub(crate) const fn new(ticket: Ticket, revision: Revision, submitted: Option<Intent>) -> Self {
        Self { ticket, revision, submitted, probes: BTreeMap::new() }
    }

    pub(crate) fn await_probe(&mut self, cx: &mut Context<'_>, request: RequestId, workload: &str) {
        self.probes.insert(request, Some(workload.to_owned()));
        cx.set_timer(TimerKind::Proposal, cx.now + PROBE_TIMEOUT);
    }

    pub(crate) fn awaits(&self, request: RequestId) -> bool {
        self.probes.get(&request).is_some_and(Option::is_some)
    }

    pub(crate) fn confirm(&mut self, request: RequestId) {
        self.probes.insert(request, None);
    }

    pub(crate) fn is_confirmed(&self) -> bool {
        self.probes.values().all(Option::is_none)
    }

    /// Gives back the capacity that the probes hold.
    pub(crate) fn end_probes(&self, cx: &mut Context<'_>) {
        for request in self.probes.keys() {
            cx.release(*request);
        }
        cx.cancel_timer(TimerKind::Proposal);
    }

    /// Refuses the change. The refusal names the workload of `probe` or, if that is `None`, of the first open probe.
    pub(crate) fn refuse(self, cx: &mut Context<'_>, probe: Option<RequestId>, code: Code, why: &str) {
        self.end_probes(cx);

        let workload = match probe {
            Some(probe) => self.probes.get(&probe).and_then(Option::as_deref),
            None => self.probes.values().find_map(Option::as_deref),
        };
        let workload = workload.unwrap_or_default();
        let text = format!("cannot change '{workload}': {why}");
        cx.emit(Effect::Respond { ticket: self.ticket, result: Err(Refusal::new(code, text)) });
    }
}
