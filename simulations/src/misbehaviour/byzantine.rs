//! The layer around the agent of a misbehaving node: changes, drops, delays and repeats its outputs.

use std::{collections::BTreeMap, ops::Range};

use agent::{Command, Managers, Output};
use kernel::{Key, OutgoingRequestId, Rng, Span, Time};
use rear_proto::{Code, Mode, Refusal, Request, Response, Selector, lending::STANDBY_TIMEOUT, message::EndReason};
use vfabric::messages::RuntimeCommand;

use super::padding;
use crate::scenario::{Misbehaviour, MisbehaviourKind};

/// The number of copies of a request.
const COPIES: usize = 3;
/// The time for which messages are collected and then reversed: longer than the round trip of an order.
const REORDER_WINDOW: Span = Span::millis(250);
/// Time between two rounds of a hoarder.
const HOARD_INTERVAL: Span = Span::secs(1);
/// The most offers that it orders in a round.
const HOARDED_OFFERS: usize = 16;
/// The term of its orders, which never begins.
const HOARDED_TERM: Span = Span::secs(3600);
/// Copies have numbers from here on, which the agent doesn't know; so it ignores their responses.
const FIRST_COPY: u64 = 1 << 62;

/// The misbehaviour of one node. It applies to outputs whose rows are stored.
#[derive(Debug)]
pub struct Byzantine {
    all: Vec<Misbehaviour>,
    during: Range<Time>,
    rng: Rng,
    /// Outputs that leave later, by their time and their order within it.
    late: BTreeMap<(Time, u64), Output>,
    count: u64,
    next_round: Time,
    /// When it places the next standby order that it abandons: well after the last one has lapsed.
    next_standby: Time,
}

impl Byzantine {
    /// The interval at which a simulation must call [`due`](Self::due) and [`commands`](Self::commands).
    pub const TICK: Span = Span::millis(50);

    /// Creates the layer for one run of a node, which is honest before and after this time.
    pub fn new(all: &[Misbehaviour], during: Range<Time>, rng: Rng) -> Self {
        Self {
            all: all.to_vec(),
            next_round: during.start,
            during,
            rng,
            late: BTreeMap::new(),
            count: 0,
            next_standby: Time(0),
        }
    }

    /// Returns the output to carry out now, if any.
    pub fn pass(&mut self, now: Time, mut output: Output) -> Option<Output> {
        if !self.during.contains(&now) {
            return Some(output);
        }
        if self.all.iter().any(|misbehaviour| drops(misbehaviour.kind, &output)) || self.abandons(now, &output) {
            return None;
        }
        if self.find(MisbehaviourKind::Oversell).is_some()
            && let Output::Reply { response, .. } = &mut output
            && matches!(response.answer, Response::Contract(_) | Response::Reserved(_))
        {
            response.answer = Refusal::new(Code::Unavailable, "another buyer was faster").into();
        }
        if self.find(MisbehaviourKind::Pad).is_some() {
            padding::pad(&mut output, &mut self.rng);
        }
        if let Some(late) = self.find(MisbehaviourKind::Repeat).map(|misbehaviour| misbehaviour.late) {
            for _ in 0..COPIES {
                self.count += 1;
                let at = (now + late.draw(&mut self.rng), self.count);
                self.late.extend(copy(&output, FIRST_COPY + self.count).map(|copy| (at, copy)));
            }
        }
        self.postpone(now, output)
    }

    /// Returns the outputs whose time has come.
    pub fn due(&mut self, now: Time) -> Vec<Output> {
        self.late.extract_if(..=(now, u64::MAX), |_, _| true).map(|(_, output)| output).collect()
    }

    /// Returns the commands that the node's operator gives now.
    pub fn commands(&mut self, now: Time, managers: &Managers) -> Vec<Command> {
        if now < self.next_round || !self.during.contains(&now) || self.find(MisbehaviourKind::Hoard).is_none() {
            return Vec::new();
        }
        self.next_round = now + HOARD_INTERVAL;
        let offers = managers.discovery.candidates(now).map(|candidate| candidate.flavour);
        let holds =
            offers.filter(|offer| !offer.available.cpu.is_zero()).take(HOARDED_OFFERS).map(|offer| Command::Reserve {
                flavour: offer.id,
                provider: Some(offer.provider.node),
                need: offer.available,
                exactly: false,
                mode: Mode::Hold,
                term: HOARDED_TERM,
                activate_within: HOARD_INTERVAL.times(10),
                key: Key(self.rng.bytes()),
            });
        let search = Command::Discover { selector: Selector { filters: Vec::new() }, k: 64, explain: false };
        holds.chain([search]).collect()
    }

    /// Returns whether it will do nothing more.
    pub fn is_over(&self, now: Time) -> bool {
        now >= self.during.end && self.late.is_empty()
    }

    /// Returns whether to drop a message that would use or withdraw a standby order.
    fn abandons(&mut self, now: Time, output: &Output) -> bool {
        let (Some(_), Output::SendRequest { body, .. }) = (self.find(MisbehaviourKind::Abandon), output) else {
            return false;
        };
        match &body.request {
            Request::Release(release) => release.withdraw_standby,
            Request::Reserve(reserve)
                if reserve.order.claimed().is_some_and(|order| order.options.standby.is_some()) =>
            {
                let is_waiting = now <= self.next_standby;
                if !is_waiting {
                    self.next_standby = now + STANDBY_TIMEOUT + STANDBY_TIMEOUT.divided(3);
                }
                is_waiting
            }
            _ => false,
        }
    }

    /// Keeps a message for later, if the node delays or reorders them.
    fn postpone(&mut self, now: Time, output: Output) -> Option<Output> {
        let late = self.find(MisbehaviourKind::Delay).map(|misbehaviour| misbehaviour.late);
        let reorders = self.find(MisbehaviourKind::Reorder).is_some();
        if !is_message(&output) || late.is_none() && !reorders {
            return Some(output);
        }
        self.count += 1;
        let at = now + late.map_or(Span::ZERO, |late| late.draw(&mut self.rng));
        let window_end = Time((at.0 / REORDER_WINDOW.0 + 1) * REORDER_WINDOW.0);
        self.late.insert(if reorders { (window_end, u64::MAX - self.count) } else { (at, self.count) }, output);
        None
    }

    fn find(&self, kind: MisbehaviourKind) -> Option<&Misbehaviour> {
        self.all.iter().find(|misbehaviour| misbehaviour.kind == kind)
    }
}

fn drops(kind: MisbehaviourKind, output: &Output) -> bool {
    match (kind, output) {
        (MisbehaviourKind::Renege, Output::FabricReply { .. })
        | (MisbehaviourKind::Stall, Output::Runtime(RuntimeCommand::Start { .. })) => true,
        (MisbehaviourKind::Hoard, Output::SendRequest { body, .. }) => {
            matches!(&body.request, Request::Release(release) if release.reason == EndReason::Expired)
        }
        _ => false,
    }
}

const fn is_message(output: &Output) -> bool {
    matches!(
        output,
        Output::SendRequest { .. }
            | Output::Reply { .. }
            | Output::SendContractRequest { .. }
            | Output::FabricReply { .. }
    )
}

/// Returns a request with another number. A response has no copy, since its stream ends with it.
fn copy(output: &Output, number: u64) -> Option<Output> {
    let mut copy = is_message(output).then(|| output.clone())?;
    match &mut copy {
        Output::SendRequest { request_id, .. } => *request_id = OutgoingRequestId(number),
        Output::SendContractRequest { id, .. } => *id = number,
        _ => return None,
    }
    Some(copy)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use kernel::NodeId;
    use rear_proto::{Party, RequestMessage, limits::MAX_KEEPALIVE, message::Keepalive};

    use super::*;

    const BEGIN: Time = Time(1_000_000);
    const END: Time = Time(2_000_000);

    fn byzantine(kind: &str) -> Byzantine {
        let misbehaviour = toml::from_str(&format!("who = 'nodes'\nkind = '{kind}'\nlate = '1s..2s'")).unwrap();
        Byzantine::new(&[misbehaviour], BEGIN..END, Rng::from_number(1))
    }

    fn keepalive(number: u64) -> Output {
        let request = Request::Keepalive(Keepalive { contracts: Vec::new(), shares: Vec::new() });
        Output::SendRequest {
            request_id: OutgoingRequestId(number),
            to: Party { node: NodeId([1; 32]), addresses: Vec::new() },
            body: Box::new(RequestMessage { request, tell: false }),
            deadline: Span::secs(1),
        }
    }

    fn numbers(outputs: Vec<Output>) -> Vec<u64> {
        let number = |output| if let Output::SendRequest { request_id, .. } = output { request_id.0 } else { 0 };
        outputs.into_iter().map(number).collect()
    }

    #[test]
    fn messages_are_reversed_delayed_and_repeated_only_during_the_misbehaviour() {
        let mut reorder = byzantine("reorder");
        assert!((1..=3).all(|number| reorder.pass(BEGIN, keepalive(number)).is_none()));
        assert_eq!(numbers(reorder.due(BEGIN + REORDER_WINDOW)), [3, 2, 1]);

        let mut delay = byzantine("delay");
        assert!(delay.pass(BEGIN, keepalive(1)).is_none());
        assert!(delay.due(BEGIN + Span::millis(999)).is_empty());
        assert_eq!(numbers(delay.due(BEGIN + Span::secs(2))), [1]);
        assert!(delay.pass(END, keepalive(2)).is_some());
        assert!(delay.is_over(END));

        let mut repeat = byzantine("repeat");
        assert!(repeat.pass(BEGIN, keepalive(1)).is_some());
        assert_eq!(numbers(repeat.due(END)).into_iter().filter(|number| *number > FIRST_COPY).count(), COPIES);
    }

    #[test]
    fn a_padded_message_is_valid_and_has_full_lists() {
        let padded = byzantine("pad").pass(BEGIN, keepalive(1));
        let body =
            padded.and_then(|output| if let Output::SendRequest { body, .. } = output { Some(body) } else { None });
        let body = body.unwrap();
        assert_eq!(body.validate(), Ok(()));
        assert!(matches!(&body.request, Request::Keepalive(keepalive) if keepalive.contracts.len() == MAX_KEEPALIVE));
    }
}
