//! Accepts subscriptions of other nodes, within limits.

use kernel::{NodeId, Span, Time};
use rear_proto::{
    Code, Refusal, Request, Response, Selector, flavour::Party, local::Caller, membership::Role, message,
};

use super::Advertiser;
use crate::{
    feeds::Kind,
    offers::Offers,
    query::{self, has_few_words},
    visibility::domain_of,
};

/// Maximum number of subscribers of one domain: as many as a large domain has supernodes.
const SUBSCRIBERS_PER_DOMAIN: usize = 16;

/// Maximum number of words in another domain's selector: it is checked against thousands of offers for each message.
const WORDS: usize = 32;

/// Maximum lifetime of a subscription without renewal.
const LONGEST_SUBSCRIPTION: Span = Span::secs(3600);

impl Advertiser {
    /// Responds to a SUBSCRIBE with a snapshot of all offers that the sender may see; changes follow in a feed.
    pub(crate) fn accept_subscription(
        &mut self,
        now: Time,
        offers: &Offers,
        from: NodeId,
        caller: Caller,
        request: &message::Subscribe,
    ) -> Result<Response, Refusal> {
        let may = match (offers.visibility().role(), caller) {
            (Role::Supernode, Caller::Member(_) | Caller::Partner { on: true, .. }) => true,
            (Role::Catalogue, Caller::Member(_) | Caller::Partner { .. } | Caller::Visitor { .. }) => true,
            (Role::Supernode, Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger)
            | (Role::Catalogue, Caller::Stranger)
            | (Role::Node, _) => false,
        };
        if !may {
            return Err(Refusal::new(Code::NotShared, "this node does not accept your subscription"));
        }
        if !matches!(caller, Caller::Member(_)) {
            has_few_words(&request.selector, WORDS)?;
        }
        match self.feeds.of(&from).map(|feed| &feed.kind) {
            Some(Kind::Supernode | Kind::Catalogue) => {
                return Err(Refusal::new(Code::NotShared, "this node already sends you its offers"));
            }
            Some(Kind::Subscriber { .. }) => {}
            None => self.has_room_for(now, offers, caller)?,
        }
        let selector = Selector { filters: query::for_provider(&request.selector).filters };
        let until = now + request.within.min(LONGEST_SUBSCRIPTION);
        let to = Party { node: from, addresses: Vec::new() };
        self.feeds.open(now, to, Kind::Subscriber { caller, selector, until });
        let nothing = || Refusal::new(Code::Unavailable, "cannot create a snapshot of the offers");
        let mut feed = self.feeds.take(&from).ok_or_else(nothing)?;
        let first = self.next_message(now, offers, &mut feed);
        // The response is sent separately, so the next message must not overtake it.
        feed.delay(now + self.config.feed_every);
        self.feeds.put(feed);
        match first {
            Some(Request::Advertise(snapshot)) => Ok(Response::Snapshot(snapshot)),
            _ => Err(nothing()),
        }
    }

    fn has_room_for(&mut self, now: Time, offers: &Offers, caller: Caller) -> Result<(), Refusal> {
        let domain = domain_of(&caller, offers.visibility().own_domain());
        let (mut all, mut of_domain, mut over) = (0, 0, Vec::new());
        for feed in self.feeds.iter() {
            let Kind::Subscriber { caller, until, .. } = &feed.kind else { continue };
            if *until <= now {
                over.push(feed.to.node);
                continue;
            }
            all += 1;
            of_domain += usize::from(domain_of(caller, offers.visibility().own_domain()) == domain);
        }
        for node in over {
            self.feeds.close(&node);
        }
        if all < self.config.subscribers && of_domain < SUBSCRIBERS_PER_DOMAIN {
            return Ok(());
        }
        let text = format!("too many subscribers: {all} in total, including {of_domain} from your domain");
        Err(Refusal::new(Code::Overloaded, text).retry_after(self.config.subscribe_within))
    }
}
