//! Capacity digests: summaries of this domain's offers sent to partners' supernodes.
//!
//! ```text
//!  an offer of the domain changes ─┬─ it may match queries that digests ruled out ─► added ─► sent after a moment
//!                                  └─ any other change ─► all offers checked again after some seconds
//!  nothing has changed since the last digest ─► sent again as a heartbeat
//! ```
//! Partners to which the same rules apply see the same offers, so they share an *outline*: the summary from which their
//! digests are made. An outline *grows* when an offer appears that it doesn't cover. It only shrinks in a *check*,
//! which builds it again from all offers. An outline thus never understates the capacity, but may overstate it until
//! the next check. Which offers a partner sees is decided in `visibility.rs`.

mod partners;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{Backoff, DomainKey, NodeId, OutgoingRequestId, Span, Time, Timers};
use rear_proto::{
    CapacityDigest, Epoch,
    capacity::{DigestBuilder, Group},
    flavour::{Domain, Party},
    limits::MAX_LIFETIME,
};

use crate::config::Config;

/// A digest is valid for this many heartbeats: one may be lost, and the next be late.
const HEARTBEATS: u64 = 3;
/// How often an outline may grow between two checks.
///
/// If it grows more often, it claims that any offer may exist, until the next check. This limits the number of digests.
/// While capacity fluctuates that fast, partners send queries as if there were no digests.
const MAX_GROWTHS: u32 = 3;
/// First wait before a rejected digest is sent again; it doubles, up to a heartbeat.
const FIRST_RETRY_PAUSE: Span = Span::secs(1);

/// Identifies what a partner sees: the `expose` rules and the zones that apply to it. See `rules_for` for the numbers.
type Rules = Vec<usize>;

/// When to send digests.
#[derive(Debug, Clone, Copy)]
struct Pace {
    /// How long to wait for further growth before sending a digest.
    growth: Span,
    /// How long to wait after any change before checking all offers, which is when decreases are noticed.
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
    /// Number of the last digest sent. Its counter is at least the time at which the digest was sent.
    last: Epoch,
    /// After a restart: the time until which offers may be missing, because the domain's nodes are still reconnecting.
    incomplete_until: Time,
}

kernel::rebase!(Digests: outlines, due, incomplete_until);

/// The offers that viewers with the same rules see, summarised.
#[derive(Debug)]
struct Outline {
    /// The partner from whose view the outline is made. It can be any of the partners that receive the outline.
    viewer: DomainKey,
    /// This node's domain, as of the last check.
    domain: Domain,
    content: OutlineContent,
    /// Incremented at each change of the content. It is 0 until the first check.
    version: u64,
    /// How often the outline has grown since the last check of all offers.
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
            (Self::These(one), Self::These(other)) => one.says_the_same(other),
            (Self::Everything, Self::These(_)) | (Self::These(_), Self::Everything) => false,
        }
    }
}

impl Digests {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, ..Self::default() }
    }

    /// Starts numbering digests above those of earlier runs.
    ///
    /// After a restart, digests claim that any offer may exist until the time `until`. The domain's nodes are still
    /// running, but have to reconnect and advertise their offers again.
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

        // A new outline only has placeholders for its domain and content. `send_due` checks it before it
        // sends a digest.
        self.outlines.entry(rules.clone()).or_insert_with(|| Outline {
            viewer,
            domain: Domain { key: viewer, name: String::new() },
            content: OutlineContent::Everything,
            version: 0,
            growths: 0,
            growth_until: None,
            next_check: Some(now),
        });
        self.due.set(node, now);
        self.receivers.insert(node, Receiver { to, viewer, rules, last_sent: None, failures: 0 });
    }

    /// Stops sending digests to a node.
    pub(crate) fn close(&mut self, node: &NodeId) {
        let Some(Receiver { rules, .. }) = self.receivers.remove(node) else { return };
        self.due.cancel(node);
        self.requests.retain(|_, asked| asked != node);

        // This partner may no longer see the offers, so the outline must be made from the view of another receiver.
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

    /// Updates the outlines after offers have changed or were removed. `visible_changes` returns the groups of the
    /// changed offers that a viewer sees.
    fn offers_changed(
        &mut self,
        now: Time,
        pace: &Pace,
        own_domain: &Domain,
        visible_changes: impl Fn(DomainKey) -> Vec<Group>,
    ) {
        let mut grown = Vec::new();
        for (rules, outline) in &mut self.outlines {
            // Without rules, the viewer sees no offers and no changes.
            if rules.is_empty() {
                continue;
            }

            // Any change may be a decrease, which only a check can find. A new name of the domain is passed on at once.
            if outline.domain != *own_domain {
                outline.next_check = Some(now);
            }
            outline.next_check.get_or_insert(now + pace.shrink);

            // Growth can't wait for the check, because a digest that understates the capacity hides offers.
            let OutlineContent::These(known) = &outline.content else { continue };
            let mut added = visible_changes(outline.viewer);
            added.retain(|group| !known.covers(group));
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
        for outline in self.outlines.values_mut() {
            outline.next_check = Some(now);
        }
    }

    /// Returns the rules and the viewer of an outline that is due for a check.
    fn due_check(&self, now: Time) -> Option<(Rules, DomainKey)> {
        let (rules, outline) =
            self.outlines.iter().find(|(_, outline)| outline.next_check.is_some_and(|at| at <= now))?;
        Some((rules.clone(), outline.viewer))
    }

    /// Stores the result of a check of all offers, and schedules digests if the outline has changed.
    fn store_check(&mut self, now: Time, rules: &Rules, domain: Domain, mut content: OutlineContent) {
        let Some(outline) = self.outlines.get_mut(rules) else { return };
        outline.next_check = None;
        outline.growths = 0;
        outline.growth_until = None;

        // Just after a restart, offers may be missing. That makes no difference to a viewer without rules,
        // which sees none.
        if now < self.incomplete_until && !rules.is_empty() {
            content = OutlineContent::Everything;
            outline.next_check = Some(self.incomplete_until);
        }

        let is_unchanged = outline.version > 0 && outline.domain == domain && outline.content.is_the_same(&content);
        // Even in an unchanged outline, the counts of offers may differ. The next digest contains the new counts.
        outline.content = content;
        if !is_unchanged {
            outline.domain = domain;
            outline.version += 1;
            self.schedule(now, rules);
        }
    }

    /// Schedules a digest for all receivers with these rules that do not have the current version.
    fn schedule(&mut self, at: Time, rules: &Rules) {
        let Some(outline) = self.outlines.get(rules) else { return };
        for (node, receiver) in &self.receivers {
            let is_up_to_date = receiver.last_sent.is_some_and(|(version, _)| version == outline.version);
            if receiver.rules == *rules && !is_up_to_date {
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
        let (at, &node) = self.due.first()?;
        if at > now {
            return None;
        }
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
        };

        receiver.last_sent = Some((outline.version, request_id));
        self.requests.insert(request_id, node);
        let to = receiver.to.clone();
        self.due.set(node, now + pace.heartbeat);
        Some((to, digest))
    }

    /// Handles the response to a digest. Returns `false` if the request wasn't a digest.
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
            // Keep an earlier time if one is set: a digest that announces growth doesn't wait for the back-off.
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
                for group in added {
                    these.add(group);
                }
                these.fit();
            }
            content => *content = OutlineContent::Everything,
        }
    }
}
