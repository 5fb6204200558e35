//! Accepts subscriptions of other nodes, within limits.

use kernel::{NodeId, Span, Time};
use rear_proto::{Code, Refusal, Request, Response, flavour::Party, local::Caller, membership::Role, message};

use super::Advertiser;
use crate::{
    feeds::Kind,
    offers::Offers,
    query::{self, has_few_words},
    visibility::domain_of,
};

/// Maximum number of subscribers of one domain: as many as a large domain has supernodes.
const SUBSCRIBERS_PER_DOMAIN: usize = 16;

/// Maximum number of words in the selector of another domain's subscription. The limit is low because the selector is
/// checked against thousands of offers for each message.
const MAX_WORDS: usize = 32;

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
        let may_subscribe = match (offers.visibility().role(), caller) {
            (Role::Supernode, Caller::Member(_) | Caller::Partner { on: true, .. }) => true,
            (Role::Catalogue, Caller::Member(_) | Caller::Partner { .. } | Caller::Visitor { .. }) => true,
            (Role::Supernode, Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger)
            | (Role::Catalogue, Caller::Stranger)
            | (Role::Node, _) => false,
        };
        if !may_subscribe {
            return Err(Refusal::new(Code::NotShared, "this node does not accept your subscription"));
        }
        if !matches!(caller, Caller::Member(_)) {
            has_few_words(&request.selector, MAX_WORDS)?;
        }
        match self.feeds.of(&from).map(|feed| &feed.kind) {
            // Each node has only one feed, and a subscription must not replace the one that the node gets anyway.
            Some(Kind::Supernode | Kind::Catalogue) => {
                return Err(Refusal::new(Code::NotShared, "this node already sends you its offers"));
            }
            // A renewal replaces the subscriber's feed, so it needs no room.
            Some(Kind::Subscriber { .. }) => {}
            None => self.make_room_for(now, offers, caller)?,
        }

        let selector = query::for_provider(&request.selector);
        let until = now + request.within.min(LONGEST_SUBSCRIPTION);
        let to = Party { node: from, addresses: Vec::new() };
        self.feeds.open(now, to, Kind::Subscriber { caller, selector, until });

        let mut feed = self.feeds.take(&from).ok_or_else(no_snapshot)?;
        let first_message = self.next_message(now, offers, &mut feed);
        // The first message travels as the response, apart from the feed's requests. Don't let the next one
        // overtake it.
        feed.delay(now + self.config.feed_every);
        self.feeds.put(feed);
        match first_message {
            Some(Request::Advertise(snapshot)) => Ok(Response::Snapshot(snapshot)),
            _ => Err(no_snapshot()),
        }
    }

    /// Ends the expired subscriptions, and refuses a new subscriber if there is still no room for it.
    fn make_room_for(&mut self, now: Time, offers: &Offers, caller: Caller) -> Result<(), Refusal> {
        let own_domain = offers.visibility().own_domain();
        let callers_domain = domain_of(&caller, own_domain);

        let mut all = 0;
        let mut of_domain = 0;
        let mut expired = Vec::new();
        for feed in self.feeds.iter() {
            let Kind::Subscriber { caller: subscriber, until, .. } = &feed.kind else { continue };
            if *until <= now {
                expired.push(feed.to.node);
                continue;
            }
            all += 1;
            if domain_of(subscriber, own_domain) == callers_domain {
                of_domain += 1;
            }
        }
        for node in expired {
            self.feeds.close(&node);
        }

        if all < self.config.subscribers && of_domain < SUBSCRIBERS_PER_DOMAIN {
            return Ok(());
        }
        let text = format!("too many subscribers: {all} in total, including {of_domain} from your domain");
        Err(Refusal::new(Code::Overloaded, text).retry_after(self.config.subscribe_within))
    }
}

fn no_snapshot() -> Refusal {
    Refusal::new(Code::Unavailable, "cannot create a snapshot of the offers")
}
