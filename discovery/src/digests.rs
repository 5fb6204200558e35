//! Capacity digests: summaries of this domain's offers sent to partners' supernodes.
//!
//! ```text
//!  an offer of the domain changes ─┬─ it may match queries that digests ruled out ─► added ─► sent after a moment
//!                                  └─ any other change ─► all offers checked again after some seconds
//!  nothing has changed since the last digest ─► sent again as a heartbeat
//! ```
//! Partners' views differ only by the rules that apply to them, so there is one *outline* for each set of rules. An
//! outline never understates the capacity; it may overstate it until all offers are checked again. Visibility
//! is decided elsewhere (`visibility.rs`).

mod partners;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{Backoff, DomainKey, NodeId, OutgoingRequestId, Span, Time, Timers};
use rear_proto::{
    CapacityDigest, Epoch, Extensions,
    capacity::{DigestBuilder, Group},
    flavour::{Domain, Party},
    limits::MAX_LIFETIME,
};

use crate::config::Config;

/// A digest is valid for this many heartbeats: one may be lost, and the next be late.
const HEARTBEATS: u64 = 3;
/// How often an outline may grow between two checks of all offers. If it grows more often, it claims until the next
/// check that any offer may exist. This limits the digests sent in that time; while capacity fluctuates that fast,
/// partners send queries as if there were no digests.
const MAX_GROWTHS: u32 = 3;
/// First wait before a rejected digest is sent again; it doubles, up to a heartbeat.
const FIRST_RETRY_PAUSE: Span = Span::secs(1);

/// The exposure rules that apply to a partner, by their positions in the configuration.
type Rules = Vec<usize>;

/// When to send digests.
#[derive(Debug, Clone, Copy)]
struct Pace {
    /// How long growth waits for further growth.
    growth: Span,
    /// How long a decrease waits.
    shrink: Span,
    /// Interval at which an unchanged digest is repeated.
    heartbeat: Span,
}

/// The digests that this node sends.
#[derive(Debug, Default)]
pub(crate) struct Digests {
    config: Arc<Config>,
    outlines: BTreeMap<Rules, Outline>,
    receivers: BTreeMap<NodeId, Receiver>,
    due: Timers<NodeId>,
    requests: BTreeMap<OutgoingRequestId, NodeId>,
    /// Number of the last digest sent; at least the time at which it was sent.
    last: Epoch,
    /// Time until which the offers are not yet complete: after a restart, until the domain's nodes have reconnected.
    incomplete_until: Time,
}

kernel::rebase!(Digests: outlines, due, incomplete_until);

/// The offers that viewers with the same rules see, summarised.
#[derive(Debug)]
struct Outline {
    /// The partner whose view the outline is made for: one of its receivers.
    viewer: DomainKey,
    domain: Domain,
    content: OutlineContent,
    /// Incremented at each change of the content.
    version: u64,
    /// How often it has grown since the last check of all offers.
    growths: u32,
    /// Time until which further growth counts as the same growth.
    growth_until: Option<Time>,
    /// When to check all offers again.
    next_check: Option<Time>,
}

kernel::rebase!(Outline: growth_until, next_check);

/// The content of an outline.
#[derive(Debug, Clone)]
enum OutlineContent {
    /// Any offer may exist.
    Everything,
    /// Only offers in these groups exist.
    These(DigestBuilder),
}

/// A partner's supernode that receives digests.
#[derive(Debug)]
struct Receiver {
    to: Party,
    viewer: DomainKey,
    rules: Rules,
    /// The last version sent, with its request.
    last_sent: Option<(u64, OutgoingRequestId)>,
    failures: u32,
}

impl OutlineContent {
    fn is_the_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Everything, Self::Everything) => true,
            (Self::These(a), Self::These(b)) => a.says_the_same(b),
            (Self::Everything, Self::These(_)) | (Self::These(_), Self::Everything) => false,
        }
    }
}

impl Digests {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, ..Self::default() }
    }

    // -- receivers and outlines ---------------------------------------------------------------------------
    /// Starts numbering digests above those of earlier runs. After a restart, digests claim until this time that any
    /// offer may exist: the domain's nodes are still running, but have to reconnect and advertise again.
    pub(crate) const fn begin(&mut self, starts: u32, until: Time) {
        self.last = Epoch { starts, changes: 0 };
        if starts > 1 {
            self.incomplete_until = until;
        }
    }

    // -- receivers ----------------------------------------------------------------------------------------

    /// Starts sending digests to a partner's supernode, or continues if its rules are unchanged.
    fn open(&mut self, now: Time, to: Party, viewer: DomainKey, rules: Rules) {
        let node = to.node;
        if self.receivers.get(&node).is_some_and(|receiver| receiver.rules == rules) {
            return;
        }
        self.close(&node);
        let missing = || Outline {
            viewer,
            domain: Domain { key: viewer, name: String::new() },
            content: OutlineContent::Everything,
            version: 0,
            growths: 0,
            growth_until: None,
            next_check: Some(now),
        };
        self.outlines.entry(rules.clone()).or_insert_with(missing);
        self.due.set(node, now);
        self.receivers.insert(node, Receiver { to, viewer, rules, last_sent: None, failures: 0 });
    }

    /// Stops sending digests to a node.
    pub(crate) fn close(&mut self, node: &NodeId) {
        let Some(Receiver { rules, .. }) = self.receivers.remove(node) else { return };
        self.due.cancel(node);
        self.requests.retain(|_, asked| asked != node);
        // This partner may not see the offers any longer, so the outline needs the view of another receiver.
        match self.receivers.values().find(|other| other.rules == rules) {
            Some(other) => {
                if let Some(outline) = self.outlines.get_mut(&rules) {
                    outline.viewer = other.viewer;
                }
            }
            None => {
                self.outlines.remove(&rules);
            }
        }
    }

    /// Returns the receivers.
    fn receivers(&self) -> impl Iterator<Item = &NodeId> {
        self.receivers.keys()
    }

    // -- content ------------------------------------------------------------------------------------------

    /// Updates the outlines with changed or removed offers; `seen` returns them as a viewer sees them.
    fn offers_changed(
        &mut self,
        now: Time,
        pace: &Pace,
        own_domain: &Domain,
        seen: impl Fn(DomainKey) -> Vec<Option<Group>>,
    ) {
        let mut grown = Vec::new();
        for (rules, outline) in &mut self.outlines {
            // Without rules, the viewer sees no offers and no changes.
            if rules.is_empty() {
                continue;
            }
            if outline.domain != *own_domain {
                outline.next_check = Some(now);
            }
            outline.next_check.get_or_insert(now + pace.shrink);
            let OutlineContent::These(known) = &outline.content else { continue };
            let added: Vec<Group> =
                seen(outline.viewer).into_iter().flatten().filter(|one| !known.covers(one)).collect();
            if !added.is_empty() {
                outline.grow(now, pace, added);
                grown.push(rules.clone());
            }
        }
        for rules in grown {
            self.schedule(now + pace.growth, &rules);
        }
    }

    /// Schedules an immediate check of all offers: the visibility of some has changed.
    fn visibility_changed(&mut self, now: Time) {
        self.outlines.values_mut().for_each(|outline| outline.next_check = Some(now));
    }

    /// Returns an outline that is due for a check, with its viewer.
    fn due_check(&self, now: Time) -> Option<(Rules, DomainKey)> {
        let due = |outline: &&Outline| outline.next_check.is_some_and(|at| at <= now);
        let viewer = |(rules, outline): (&Rules, &Outline)| (rules.clone(), outline.viewer);
        self.outlines.iter().find(|(_, outline)| due(outline)).map(viewer)
    }

    /// Stores the result of a check of all offers.
    fn store_check(&mut self, now: Time, rules: &Rules, domain: Domain, content: OutlineContent) {
        let Some(outline) = self.outlines.get_mut(rules) else { return };
        (outline.next_check, outline.growths, outline.growth_until) = (None, 0, None);
        let is_incomplete = now < self.incomplete_until && !rules.is_empty();
        let content = if is_incomplete { OutlineContent::Everything } else { content };
        if is_incomplete {
            outline.next_check = Some(self.incomplete_until);
        }
        if outline.version > 0 && outline.domain == domain && outline.content.is_the_same(&content) {
            // At most the counts of offers differ; the next digest contains the new ones.
            outline.content = content;
            return;
        }
        (outline.domain, outline.content) = (domain, content);
        outline.version += 1;
        self.schedule(now, rules);
    }

    /// Schedules a digest for all receivers with these rules that do not have the current version.
    fn schedule(&mut self, at: Time, rules: &Rules) {
        let Some(version) = self.outlines.get(rules).map(|outline| outline.version) else { return };
        for (node, receiver) in self.receivers.iter().filter(|(_, receiver)| receiver.rules == *rules) {
            if receiver.last_sent.is_none_or(|(last_sent, _)| last_sent != version) {
                self.due.set_earlier(*node, at);
            }
        }
    }

    /// Returns whether a digest is due.
    fn has_due_digest(&self, now: Time) -> bool {
        self.due.first().is_some_and(|(at, _)| at <= now)
    }

    /// Returns a digest that is due, with its receiver, and stores the request's id.
    fn next(&mut self, now: Time, pace: &Pace, request_id: OutgoingRequestId) -> Option<(Party, CapacityDigest)> {
        let node = self.due.first().filter(|(at, _)| *at <= now).map(|(_, node)| *node)?;
        let receiver = self.receivers.get_mut(&node)?;
        let outline = self.outlines.get(&receiver.rules)?;
        // Numbers follow the clock, so that a partner can't infer from them how many digests others receive.
        self.last.changes = self.last.changes.saturating_add(1).max(now.0);
        let (groups, everything) = match &outline.content {
            OutlineContent::Everything => (Vec::new(), true),
            OutlineContent::These(these) => (these.groups().to_vec(), false),
        };
        let digest = CapacityDigest {
            number: self.last,
            domain: outline.domain.clone(),
            groups,
            everything,
            expires_in: pace.heartbeat.times(HEARTBEATS).min(MAX_LIFETIME),
            extensions: Extensions::new(),
        };
        receiver.last_sent = Some((outline.version, request_id));
        self.requests.insert(request_id, node);
        let to = receiver.to.clone();
        self.due.set(node, now + pace.heartbeat);
        Some((to, digest))
    }

    /// Handles the response to a digest; returns whether the request was one.
    fn answered(&mut self, now: Time, pace: &Pace, request_id: &OutgoingRequestId, is_taken: bool) -> bool {
        let Some(node) = self.requests.remove(request_id) else { return false };
        let Some(receiver) = self.receivers.get_mut(&node) else { return true };
        // Responses to earlier digests do not matter, since each digest is complete.
        if receiver.last_sent.is_none_or(|(_, last)| last != *request_id) {
            return true;
        }
        if is_taken {
            receiver.failures = 0;
        } else {
            let wait = Backoff { first: FIRST_RETRY_PAUSE, longest: pace.heartbeat }.wait(receiver.failures);
            receiver.failures = receiver.failures.saturating_add(1);
            receiver.last_sent = None;
            // New growth does not wait for the back-off.
            self.due.set_earlier(node, now + wait);
        }
        true
    }

    /// Returns when to check offers or to send a digest next.
    pub(crate) fn due(&self) -> Option<Time> {
        let checks = self.outlines.values().filter_map(|outline| outline.next_check);
        checks.chain(self.due.first().map(|(at, _)| at)).min()
    }
}

impl Outline {
    /// Adds groups of offers that the outline did not cover.
    fn grow(&mut self, now: Time, pace: &Pace, added: Vec<Group>) {
        if self.growth_until.is_none_or(|until| until <= now) {
            self.growth_until = Some(now + pace.growth);
            self.growths += 1;
        }
        self.version += 1;
        match &mut self.content {
            OutlineContent::These(these) if self.growths <= MAX_GROWTHS => {
                added.into_iter().for_each(|one| these.add(one));
                these.fit();
            }
            content => *content = OutlineContent::Everything,
        }
    }
}
