//! A change that waits for providers to confirm that they have room for it. A workload with volumes can't go elsewhere, so
//! nothing stops before they have. It is not stored: the user gets no response until it is applied.

use std::collections::BTreeMap;

use kernel::{RequestId, Span, Ticket};
use rear_proto::{Code, Refusal};

use super::revision::Revision;
use crate::{
    context::{Context, TimerKind},
    intent::Intent,
    messages::Effect,
};

/// Shorter than the time for which clients wait for a response.
const PROBE_TIMEOUT: Span = Span::secs(8);

#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) ticket: Ticket,
    pub(crate) revision: Revision,
    /// The intent as its user has submitted it, with the latest logins.
    pub(crate) submitted: Option<Intent>,
    /// The questions to providers, each with the name of its workload until it is confirmed.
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
        self.probes.keys().for_each(|request| cx.release(*request));
        cx.cancel_timer(TimerKind::Proposal);
    }

    /// Refuses the change because of one probe, or else of the first that is still open.
    pub(crate) fn refuse(self, cx: &mut Context<'_>, probe: Option<RequestId>, code: Code, why: &str) {
        self.end_probes(cx);
        let mut meant = self.probes.iter().filter(|(request, _)| probe.is_none_or(|it| it == **request));
        let workload = meant.find_map(|(_, workload)| workload.as_deref()).unwrap_or_default();
        let text = format!("cannot change '{workload}': {why}");
        cx.emit(Effect::Respond { ticket: self.ticket, result: Err(Refusal::new(code, text)) });
    }
}
