//! Validation of requests and responses between nodes.

use super::{
    MAX_DELETION_HOPS, MAX_EXCLUDED, MAX_HOPS, MAX_KEEPALIVE, MAX_KNOWN_MEMBERS, MAX_LIFETIME, MAX_LIST, MAX_PARTNERS,
    MAX_PEERS, MAX_RECEIPTS, MAX_REPORT, MAX_REQUEST_MESSAGE, MAX_ROSTER, MAX_SHARES, MAX_SIGNED_MONTHS, MAX_TEXT,
    MAX_WITHDRAWN, MAX_WORDS, addresses, at_most, deadline, label, longest, malformed, name, partner_name, party,
    steps, text, word,
};
use crate::{
    gpu::GpuFilter,
    message::{
        Accept, Accepted, Advertise, FeedOffer, Flavours, Hello, Joined, Keepalive, List, Partners, PoolReport,
        PurchaseRequest, Refresh, Renew, Request, RequestMessage, Reserve, Response, ResponseMessage, Subscribe,
        Withdraw,
    },
    refusal::Refusal,
    selector::{self, Bounds, Field, Filter, Selector, WordTest},
    wire::codec,
};

impl RequestMessage {
    /// Checks all sizes, and the request for obvious contradictions. Signed values in it are checked when they are
    /// opened.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        match &self.request {
            Request::Hello(hello) => hello.validate(),
            Request::Join(_) | Request::Release(_) => Ok(()),
            Request::List(list) => list.validate(),
            Request::Reserve(Reserve { deadline: time, .. })
            | Request::Purchase(PurchaseRequest { deadline: time, .. })
            | Request::Renew(Renew { deadline: time, .. }) => deadline(*time),
            Request::Keepalive(Keepalive { contracts, shares }) => {
                at_most("contracts", contracts.len(), MAX_KEEPALIVE)?;
                at_most("shares", shares.len(), MAX_SHARES)
            }
            Request::Accept(Accept { addresses: list, message, pool, .. }) => {
                addresses(list)?;
                text("message", message, MAX_REQUEST_MESSAGE)?;
                pool.iter().try_for_each(|(_, name)| label("pool name", name))
            }
            Request::Partners(Partners { partners, report }) => {
                at_most("partners", partners.len(), MAX_PARTNERS)?;
                partners.iter().try_for_each(|partner| partner_name(&partner.name))?;
                if let Some(PoolReport { names, .. }) = report {
                    at_most("bytes in the report", codec::size(names), MAX_REPORT)?;
                    let mut all = names.own.iter().chain(&names.others).chain(&names.former);
                    all.try_for_each(|name| word("domain name", name))?;
                }
                Ok(())
            }
            Request::Advertise(advertise) => advertise.validate(),
            Request::Refresh(Refresh { offers, .. }) => offered(offers),
            Request::Withdraw(Withdraw { offers, .. }) => at_most("withdrawn flavours", offers.len(), MAX_WITHDRAWN),
            Request::Subscribe(Subscribe { selector, within }) => {
                selector.validate()?;
                longest("subscription time", *within, MAX_LIFETIME)
            }
            Request::CapacityDigest(digest) => digest.validate(),
            Request::Statement(statement) => statement.validate(),
            Request::Minutes(minutes) => minutes.validate(),
            Request::Keeping(keeping) => keeping.validate(),
            Request::DeleteFolder(deletion) => at_most("hops", deletion.hops.into(), MAX_DELETION_HOPS.into()),
        }
    }
}

impl ResponseMessage {
    /// Checks all sizes, and the response for obvious contradictions. Signed values in it are checked when they are
    /// opened.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        steps(&self.steps)?;
        match &self.answer {
            Response::Hello(hello) => hello.validate(),
            Response::Joined(Joined { peers, .. }) => {
                at_most("peers", peers.len(), MAX_PEERS)?;
                peers.iter().try_for_each(party)
            }
            Response::Flavours(Flavours { flavours, .. }) => {
                at_most("flavours", flavours.len(), MAX_LIST as usize)?;
                flavours.iter().try_for_each(|flavour| flavour.validate())
            }
            Response::Dead(contracts) => at_most("contracts", contracts.len(), MAX_KEEPALIVE),
            Response::Deleted(receipts) => at_most("receipts", receipts.len(), MAX_RECEIPTS),
            Response::Refused(refusal) => refusal.validate(),
            Response::Accepted(Accepted { addresses: list, pool, .. }) => {
                addresses(list)?;
                pool.iter().try_for_each(|(_, name)| label("pool name", name))
            }
            Response::Snapshot(advertise) => advertise.validate(),
            Response::Published(published) => at_most("flavours", published.offers.len(), MAX_LIST as usize),
            Response::Minutes(minutes) => minutes.validate(),
            Response::Reserved(_)
            | Response::Contract(_)
            | Response::Renewed(_)
            | Response::Released
            | Response::Noted
            | Response::Taken(_) => Ok(()),
        }
    }
}

impl Advertise {
    fn validate(&self) -> Result<(), Refusal> {
        offered(&self.offers)
    }
}

/// Checks the offers of a feed. Signed offers are checked when they are opened.
fn offered(offers: &[FeedOffer]) -> Result<(), Refusal> {
    at_most("flavours", offers.len(), MAX_LIST as usize)?;
    offers.iter().try_for_each(|offer| match offer {
        FeedOffer::Direct(flavour) => flavour.validate(),
        FeedOffer::Signed(_) => Ok(()),
    })
}

impl Refusal {
    pub(super) fn validate(&self) -> Result<(), Self> {
        text("refusal", self.raw_text(), MAX_TEXT)
    }
}

impl Hello {
    fn validate(&self) -> Result<(), Refusal> {
        addresses(&self.addresses)?;
        addresses(&self.outer_addresses)?;
        self.name.iter().try_for_each(|name| word("node name", name))?;
        at_most("known members", self.known_members.len(), MAX_KNOWN_MEMBERS)?;
        for member in &self.known_members {
            addresses(&member.addresses)?;
            member.name.iter().try_for_each(|name| word("node name", name))?;
        }
        if let Some(roster) = &self.roster {
            at_most("nodes in the roster", roster.users.len(), MAX_ROSTER)?;
            at_most("limits in the roster", roster.limits.len(), MAX_ROSTER)?;
        }
        at_most("months of usage", self.usage.len(), MAX_SIGNED_MONTHS)
    }
}

impl List {
    fn validate(&self) -> Result<(), Refusal> {
        self.selector.validate()?;
        if self.limit == 0 {
            return Err(malformed("the limit", "must be at least 1"));
        }
        at_most("requested flavours", self.limit as usize, MAX_LIST as usize)?;
        at_most("excluded flavours", self.exclude.len(), MAX_EXCLUDED)?;
        at_most("remaining hops", self.hops_left.into(), MAX_HOPS)?;
        at_most("hops so far", self.trail.len(), MAX_HOPS)?;
        deadline(self.deadline)
    }
}

impl Selector {
    /// Checks the number of filters, the lengths of words and lists, and that no range is empty.
    ///
    /// A selector that was parsed from text is always valid.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        at_most("filters", self.filters.len(), selector::MAX_FILTERS)?;
        self.filters.iter().try_for_each(Filter::validate)
    }
}

impl Filter {
    fn validate(&self) -> Result<(), Refusal> {
        let in_order = match self {
            Self::Amount(_, Bounds::Between(low, high)) => low <= high,
            Self::Price(Bounds::Between(low, high)) => low.within(high) == Some(true),
            Self::Latency(Bounds::Between(low, high)) => low <= high,
            Self::Gpu(GpuFilter::Memory(Bounds::Between(low, high))) => low <= high,
            Self::Gpu(
                GpuFilter::Driver(Bounds::Between(low, high)) | GpuFilter::Compute(Bounds::Between(low, high)),
            ) => low <= high,
            Self::Amount(..)
            | Self::Price(_)
            | Self::Latency(_)
            | Self::Gpu(GpuFilter::Memory(_) | GpuFilter::Driver(_) | GpuFilter::Compute(_)) => true,
            Self::Word(field, test) => {
                if let Field::Property(property) = field {
                    name("property name", property)?;
                }
                return test.validate();
            }
            Self::Gpu(GpuFilter::Model(test) | GpuFilter::Vendor(test) | GpuFilter::Share(test)) => {
                return test.validate();
            }
            Self::Reach(host) => return word("host", host),
        };
        if in_order { Ok(()) } else { Err(malformed("a range", "ends before it begins")) }
    }
}

impl WordTest {
    fn validate(&self) -> Result<(), Refusal> {
        let list = match self {
            Self::Is(one) => return word("selector word", one),
            Self::In(list) | Self::NotIn(list) => list,
        };
        if list.is_empty() {
            return Err(malformed("a list of words", "must not be empty"));
        }
        at_most("words in a filter", list.len(), MAX_WORDS)?;
        list.iter().try_for_each(|one| word("selector word", one))
    }
}
