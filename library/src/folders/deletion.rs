//! Takes the deletion of a folder to the providers that have copies.
//!
//! Their contracts have ended, and supernodes hide their machines, so there is no route to them. The owner therefore sends the
//! folder's secret to its neighbours, and supernodes pass it on to theirs. It says nothing to a node without the matching lock.
//! The owner repeats this until each provider has confirmed it, so nobody else has to remember a deletion.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, FlavourId, NodeId, OutgoingRequestId, Span, Ticket, Time, Wake};
use rear_proto::{
    Request, Response,
    limits::{MAX_DELETION_HOPS, MAX_RECEIPTS},
    membership::Role,
    message::DeleteFolder,
};

use super::{Deletion, Folder, Folders, Sent};
use crate::messages::{Context, Effect, RoundId};

/// How long a node waits for a response, for each node on the way.
const HOP_TIMEOUT: Span = Span::secs(3);
/// How long the owner waits for the response of a neighbour.
pub const ATTEMPT_TIMEOUT: Span = HOP_TIMEOUT.times(MAX_DELETION_HOPS as u64 + 1);
const NEIGHBOURS_AT_ONCE: usize = 64;

/// A supernode passes a secret on once within this time, since it arrives on many paths.
const REPEAT_TIMEOUT: Span = Span::secs(5);
/// The most secrets that it passes on within that time. Any partner can make it send them to all its neighbours.
const MAX_PASSED_ON: u64 = 32;

/// The pause before the next attempt is a quarter of a deletion's age, within these bounds.
const SHORTEST_RETRY_PAUSE: Span = Span::secs(10);
const LONGEST_RETRY_PAUSE: Span = Span::secs(6 * 3600);
/// The time between the retries of different deletions, so that supernodes pass all of them on.
const RETRY_SPACING: Span = REPEAT_TIMEOUT.divided(MAX_PASSED_ON / 2);
/// The time that a node's neighbours have to connect after its start.
const FIRST_RETRY_PAUSE: Span = Span::secs(2);
/// When the owner gives up. A provider that has gone for good never confirms.
const DELETION_TIMEOUT: Span = Span::secs(30 * 86_400);

/// The rounds that are under way. None is stored, since the owner repeats what a restart interrupts.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    open: BTreeMap<RoundId, Round>,
    /// The requests to neighbours, and the removals by the daemon, that haven't ended.
    requests: BTreeMap<OutgoingRequestId, RoundId>,
    last_id: u64,
    /// The secrets that this node has passed on lately, and when.
    passed_on: BTreeMap<Digest, Time>,
    /// The earliest time for the next retry.
    next_retry: Option<Time>,
}

kernel::rebase!(Rounds: passed_on, next_retry);

#[derive(Debug)]
struct Round {
    cause: Cause,
    /// What the neighbours get.
    request: DeleteFolder,
    unasked: Vec<NodeId>,
    /// The number of its requests that haven't ended.
    waiting: usize,
    receipts: BTreeSet<FlavourId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Command(Ticket),
    Retry,
    Request { ticket: Ticket, from: NodeId },
}

impl Folders {
    pub(crate) fn start(&mut self, now: Time) {
        self.rounds.next_retry = Some(now + FIRST_RETRY_PAUSE);
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        self.next_retry().map(|(at, _)| (at, "deletion of a folder"))
    }

    /// Makes another attempt at the unfinished deletion that has been due for longest.
    pub(crate) fn retry_due(&mut self, cx: &mut Context<'_>) {
        if let Some((_, secret)) = self.next_retry().filter(|(at, _)| *at <= cx.now) {
            self.rounds.next_retry = Some(cx.now + RETRY_SPACING);
            self.attempt(cx, secret, Cause::Retry);
        }
    }

    fn next_retry(&self) -> Option<(Time, Digest)> {
        let (due, secret) =
            self.sent.all.iter().filter_map(|(secret, sent)| Some((sent.deletion?.due(), *secret))).min()?;
        Some((self.rounds.next_retry.map_or(due, |earliest| due.max(earliest)), secret))
    }

    pub(super) fn ask_providers(&mut self, cx: &mut Context<'_>, ticket: Ticket, folders: &[Folder]) {
        let secrets: BTreeSet<_> = folders.iter().flat_map(|folder| self.deletions_of(&folder.identity())).collect();
        for secret in secrets {
            self.attempt(cx, secret, Cause::Command(ticket));
        }
        self.respond_if_done(cx, ticket);
    }

    fn attempt(&mut self, cx: &mut Context<'_>, secret: Digest, cause: Cause) {
        let Some(sent) = self.sent.all.get(&secret) else { return };
        let deletion = sent.deletion.map(|deletion| Deletion { last_attempt: cx.now, ..deletion });
        let attempted = Sent { deletion, ..sent.clone() };
        self.sent.put(cx, secret, attempted);

        // The secret may come back to this node, which then needn't pass it on again.
        self.rounds.note_passed_on(cx.now, secret);
        let id = self.rounds.begin(cause, DeleteFolder { secret, hops: MAX_DELETION_HOPS }, BTreeSet::new());
        cx.emit(Effect::FindNeighbours(id));
    }

    /// Handles DELETE_FOLDER at a node with this role. The response waits until the files are gone, unless they are in use.
    pub(crate) fn handle_deletion(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        role: Role,
        DeleteFolder { secret, hops }: DeleteFolder,
    ) {
        let receipts = self.delete_locked(cx, secret);
        let has_copies = !receipts.is_empty();
        let request = DeleteFolder { secret, hops: hops.saturating_sub(1) };
        let id = self.rounds.begin(Cause::Request { ticket, from }, request, receipts);
        if hops > 0 && role == Role::Supernode && self.rounds.note_passed_on(cx.now, secret) {
            cx.emit(Effect::FindNeighbours(id));
        } else if !has_copies {
            return self.advance(cx, id);
        }
        if has_copies {
            cx.emit(Effect::RemoveFolders(self.rounds.open_request(id)));
        }
    }

    pub(crate) fn take_neighbours(&mut self, cx: &mut Context<'_>, id: RoundId, mut neighbours: BTreeSet<NodeId>) {
        let Some(round) = self.rounds.open.get_mut(&id) else { return };
        if let Cause::Request { from, .. } = round.cause {
            neighbours.remove(&from);
        }
        round.unasked.extend(neighbours);
        self.advance(cx, id);
    }

    /// Notes the end of a request.
    pub(crate) fn take_receipts(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        receipts: Vec<FlavourId>,
    ) {
        let Some(id) = self.rounds.requests.remove(&request_id) else { return };
        let Some(round) = self.rounds.open.get_mut(&id) else { return };
        round.waiting -= 1;
        round.receipts.extend(receipts);
        self.advance(cx, id);
    }

    /// Asks the next neighbours, or ends the round if nothing is left to wait for.
    fn advance(&mut self, cx: &mut Context<'_>, id: RoundId) {
        while let Some(round) = self.rounds.open.get_mut(&id)
            && round.waiting < NEIGHBOURS_AT_ONCE
            && let Some(to) = round.unasked.pop()
        {
            let deadline = HOP_TIMEOUT.times(u64::from(round.request.hops) + 1);
            let request = Box::new(Request::DeleteFolder(round.request));
            cx.emit(Effect::SendRequest { request_id: self.rounds.open_request(id), to, request, deadline });
        }
        if self.rounds.open.get(&id).is_some_and(|round| round.waiting == 0)
            && let Some(round) = self.rounds.open.remove(&id)
        {
            self.finish(cx, round);
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>, Round { cause, request, receipts, .. }: Round) {
        if let Cause::Request { ticket, .. } = cause {
            // The owner goes on counting any copies beyond the limit as unconfirmed.
            let answer = Box::new(Response::Deleted(receipts.into_iter().take(MAX_RECEIPTS).collect()));
            return cx.emit(Effect::Reply { ticket, answer });
        }
        self.forget_copies(cx, request.secret, &receipts);
        let deletion = self.sent.all.get(&request.secret).and_then(|sent| sent.deletion);
        if deletion.is_some_and(|deletion| cx.now.since(deletion.began) > DELETION_TIMEOUT) {
            self.sent.remove(cx, request.secret);
        }
        if let Cause::Command(ticket) = cause {
            self.respond_if_done(cx, ticket);
        }
    }

    fn respond_if_done(&self, cx: &mut Context<'_>, ticket: Ticket) {
        if self.rounds.open.values().all(|round| round.cause != Cause::Command(ticket)) {
            cx.emit(Effect::Respond { ticket, result: Ok(None) });
        }
    }
}

impl Rounds {
    fn begin(&mut self, cause: Cause, request: DeleteFolder, receipts: BTreeSet<FlavourId>) -> RoundId {
        self.last_id += 1;
        let id = RoundId(self.last_id);
        self.open.insert(id, Round { cause, request, unasked: Vec::new(), waiting: 0, receipts });
        id
    }

    /// Makes a round wait for the end of one more request.
    fn open_request(&mut self, id: RoundId) -> OutgoingRequestId {
        self.last_id += 1;
        let request_id = OutgoingRequestId(self.last_id);
        self.requests.insert(request_id, id);
        self.open.entry(id).and_modify(|round| round.waiting += 1);
        request_id
    }

    /// Notes that a secret is being passed on. Returns `false` if it shouldn't be.
    fn note_passed_on(&mut self, now: Time, secret: Digest) -> bool {
        self.passed_on.retain(|_, time| now.since(*time) < REPEAT_TIMEOUT);
        if self.passed_on.len() as u64 >= MAX_PASSED_ON || self.passed_on.contains_key(&secret) {
            return false;
        }
        self.passed_on.insert(secret, now);
        true
    }
}

impl Deletion {
    fn due(self) -> Time {
        let pause = self.last_attempt.since(self.began).divided(4).clamp(SHORTEST_RETRY_PAUSE, LONGEST_RETRY_PAUSE);
        self.last_attempt + pause
    }
}
