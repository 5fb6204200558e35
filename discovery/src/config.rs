//! Settings of the Discovery Manager.

use kernel::Span;
use manager_messages::{LoanPhase, Partner};
use rear_proto::{Code, Refusal, Selector, price::Margin};
use serde::{Deserialize, Serialize};

use crate::subscriptions::Subscribe;

kernel::settings! {
    /// Settings for the Discovery Manager, which finds other nodes' offers and answers their queries.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        /// How long to wait for another node to answer a query for offers (LIST_FLAVOURS).
        ///
        /// A response takes one round trip and no disk, so 2 s is many times the response time of a healthy node on
        /// another continent, and short enough that a dead node does not noticeably delay an intent's start.
        pub list_deadline: Span,
        /// How long after startup a query for offers may wait for the node's first connection.
        ///
        /// Connections that existed before a restart are back within a second; a running intent that continues after
        /// the restart must not be told in the meantime that no node has room.
        pub first_contact: Span,
        /// How long a query made at startup waits for more connections after the first one.
        ///
        /// The others take about as long, since all endpoints are dialled at once.
        pub gather: Span,
        /// Maximum number of nodes that receive a query if no supernode is connected.
        ///
        /// A query costs one message for each endpoint; 32 responses with some offers each are more choice than ranking
        /// can use.
        pub endpoints: usize,
        /// Maximum number of the domain's nodes that are queried in addition to a supernode.
        ///
        /// The supernode knows the offers that the domain's nodes have advertised; the nodes themselves only report a
        /// change sooner, so half as many as without a supernode are enough.
        pub neighbours: usize,
        /// How many of the nodes queried in a search (`neighbours`) are chosen at random. The rest are the nearest
        /// nodes.
        ///
        /// Without random ones, distant nodes would never be found, however free or cheap.
        pub explore: usize,
        /// Maximum number of offers that this node requests or sends in one response (at most 256).
        ///
        /// At half a kilobyte for an offer, the default keeps a response at some tens of kilobytes. 256 is the
        /// protocol's own limit.
        pub answer_limit: u32,
        /// Maximum number of nodes that a query from this node may pass through, including supernodes of partners (at
        /// most 16).
        ///
        /// Higher values count as 16, the protocol's own limit. A supernode, a partner's supernode and a reseller are
        /// three; each further reseller adds its margin to the price. The offers that a reseller remembers of its
        /// partners count as its own, so an offer may have passed more nodes than the query.
        pub max_hops: u8,
        /// Minimum time to wait for a supernode's answer before also querying a second supernode.
        ///
        /// The wait is the 95th percentile of the supernode's response times; for a nearby supernode that is a
        /// millisecond or two, and a second query at each small delay would double the load of both.
        pub hedge_least: Span,
        /// The part of a query's timeout that a supernode reserves for its own search and for sending the response.
        ///
        /// A response that arrives after the timeout is useless; a round trip across a continent takes 100 ms.
        pub relay_margin: Span,
        /// Whether this node, as a supernode, queries partners when its own domain has too few offers. Catalogues are
        /// always queried.
        ///
        /// If all partners publish at a catalogue, that is enough.
        pub ask_partners: bool,
        /// Whether this node, as a supernode, sends partners a summary of its available offers. When a partner searches
        /// for something that the summary doesn't show, it only queries this domain if nobody else has a match.
        ///
        /// The summaries are capacity digests.
        pub digests: bool,
        /// How long to batch increases in capacity before notifying partners.
        ///
        /// Until partners receive the digest, they may skip this domain although it has new capacity. The end of a
        /// contract frees several partitions within some tens of milliseconds, and users still perceive this delay as
        /// immediate.
        pub digest_growth: Span,
        /// How long to wait after capacity decreases before recalculating the summary of offers that partners receive.
        ///
        /// A partner that has not been informed sends one useless query. Under load all offers are checked at this
        /// interval, which takes some milliseconds for a thousand offers, and each partner is informed if its digest
        /// changes.
        pub digest_shrink: Span,
        /// How often to resend an unchanged summary of offers to partners (at least 1 s). If partners get no summary
        /// for three intervals, they stop relying on the last one to decide whether to query this domain.
        ///
        /// With a hundred partners this is one small message in two seconds. A shorter interval is not needed: a lost
        /// digest is retried anyway, and a digest counts no longer once its connection has ended.
        pub digest_heartbeat: Span,
        /// The markup that a supernode adds to the price of offers that it passes to or from other domains.
        ///
        /// Nothing by default: domains that share capacity do not aim to earn on each other's offers.
        pub margin: Margin,
        /// Maximum time to cache another node's offer without an update, even if the offer claims to be valid for
        /// longer.
        ///
        /// Offers usually state a minute; this limit keeps an offer that states a month from outliving its node.
        pub longest_life: Span,
        /// Maximum number of candidates (cached offers from other nodes). At the limit, those that expire first are
        /// dropped.
        ///
        /// 100,000 small offers take some hundred megabytes, which is more than one domain's nodes offer.
        pub candidates: usize,
        /// Maximum number of cached offers on a supernode, which stores the offers of its whole domain and of partners.
        ///
        /// By default, they take some gigabytes at most.
        pub candidates_at_supernode: usize,
        /// Maximum number of cached offers from one provider.
        ///
        /// Thus one node can't push out all others.
        pub candidates_per_provider: usize,
        /// Maximum number of cached offers from one supernode, which represents a whole domain.
        pub candidates_per_supernode: usize,
        /// Maximum size of a stored offer, in bytes on the wire; typical offers take up half a kilobyte.
        pub offer_bytes: usize,
        /// Maximum number of received queries that are remembered, so that a repeated one gets the same response.
        ///
        /// Over it, the oldest are dropped, and their repeats are simply answered again.
        pub queries: usize,
        /// How long to batch changes to cached offers before writing them to disk.
        ///
        /// Nothing depends on them and they are reported again anyway, so losing a second of them in a crash does no
        /// harm.
        pub save_every: Span,
        /// Maximum number of non-matching offers that are listed with a reason, as in `tombolo discover --explain`.
        pub explained: usize,
        /// Maximum number of offers that the node remembers after rejecting them as untrusted, so that it can report
        /// the reason later.
        pub disbelieved: usize,
        /// How long to batch changes to offers before notifying supernodes, catalogues and subscribers.
        ///
        /// Under load, offers change many times a second; data a second old is fresh enough for an index that RESERVE
        /// does not rely on.
        pub feed_every: Span,
        /// How long another node may take to confirm an update about offers. After that, all offers are sent to it
        /// again.
        ///
        /// Nothing waits for the confirmation; the largest message takes some seconds on a slow line.
        pub feed_deadline: Span,
        /// Maximum number of offers about which this node sends updates to any one node. It is also the maximum number
        /// of offers that this node accepts from one catalogue.
        pub feed_offers: usize,
        /// How long this node's subscriptions to other nodes' offers last. They are renewed halfway through that time.
        ///
        /// A provider that has lost the subscription has it again by then; each renewal costs a snapshot.
        pub subscribe_within: Span,
        /// Maximum number of subscribers to this node's offers. At most 16 may come from any one domain.
        pub subscribers: usize,
        /// Maximum number of messages about offers per minute from one node of another domain.
        ///
        /// A feed sends one a second; the rest is room for snapshots.
        pub told_per_minute: u32,
        /// Maximum number of queries per minute from one node of another domain.
        ///
        /// A partner's supernode queries for its whole domain, so it may send a hundred a second; each costs a look-up
        /// of some milliseconds at most, and a response that is remembered.
        pub asked_per_minute: u32,
        /// Maximum number of offers that a catalogue stores, at about 2 KiB each.
        pub catalogue_offers: usize,
        /// Maximum number of offers that a catalogue stores from one domain.
        pub catalogue_offers_per_domain: usize,
        /// Maximum number of offers that a catalogue stores from one supernode.
        pub catalogue_offers_per_publisher: usize,
        /// The offers for which a supernode gets automatic updates from partners or catalogues. Write one
        /// `[[discovery.subscribe]]` table for each subscription. If several tables match the same partner or
        /// catalogue, the first one applies. `to` is your name for a partner, or "catalogues" for all catalogues.
        /// `selector` filters the offers, and matches all of them by default.
        pub subscribe: Vec<Subscribe>,
        /// The offers that a supernode shows to partners; none by default. Write one `[[discovery.expose]]` table for
        /// each rule, after the other settings of `[discovery]`. `partners` lists the partners that the rule applies
        /// to, by the names that you gave them. "*" matches all partners except former borrowers, and present or former
        /// members of your pools. Rules never apply to a partner that is borrowing one of your machines, because it
        /// could use them to exceed the limit of its loan. `what` filters the offers as in `tombolo discover`, and
        /// matches all of them by default. `resale` says whether the rule also applies to offers from other partners.
        pub expose: Vec<Expose>,
    }
}

/// A rule that shows offers to some partners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Expose {
    /// Names of the partners, as configured on this node; `*` stands for all.
    pub partners: Vec<String>,
    /// Selector for the offers, matched against an offer's whole capacity, including the part in use; by default all
    /// match.
    #[serde(default, with = "crate::selector_text")]
    pub what: Selector,
    /// Whether the rule also applies to offers of other partners.
    #[serde(default)]
    pub resale: bool,
}

impl Expose {
    /// Returns whether this rule applies to the partner with this name.
    pub fn is_for(&self, partner: &str) -> bool {
        self.partners.iter().any(|name| name == "*" || name == partner)
    }

    /// Returns whether this rule applies to a partner. A member of a pool or a former borrower must be named.
    pub(crate) fn applies_to(&self, partner: &Partner) -> bool {
        match partner.loan {
            Some(LoanPhase::Active) => false,
            None if !partner.is_of_pool => self.is_for(&partner.name),
            None | Some(LoanPhase::Ended) => self.partners.contains(&partner.name),
        }
    }
}

/// Period for the rate limits on messages and queries of other domains' nodes.
pub(crate) const MINUTE: Span = Span::secs(60);

impl Default for Config {
    fn default() -> Self {
        Self {
            list_deadline: Span::secs(2),
            first_contact: Span::secs(3),
            gather: Span::millis(100),
            endpoints: 32,
            neighbours: 16,
            explore: 8,
            answer_limit: 64,
            max_hops: 4,
            hedge_least: Span::millis(20),
            relay_margin: Span::millis(100),
            ask_partners: true,
            digests: true,
            digest_growth: Span::millis(100),
            digest_shrink: Span::secs(10),
            digest_heartbeat: Span::secs(180),
            expose: Vec::new(),
            margin: Margin::default(),
            longest_life: Span::secs(600),
            candidates: 100_000,
            candidates_at_supernode: 1_000_000,
            candidates_per_provider: 1024,
            candidates_per_supernode: 65_536,
            offer_bytes: 24 << 10,
            queries: 4096,
            save_every: Span::secs(1),
            explained: 1000,
            disbelieved: 256,
            feed_every: Span::secs(1),
            feed_deadline: Span::secs(10),
            feed_offers: 16_384,
            subscribe: Vec::new(),
            subscribe_within: Span::secs(600),
            subscribers: 256,
            told_per_minute: 240,
            asked_per_minute: 6000,
            catalogue_offers: 100_000,
            catalogue_offers_per_domain: 32_768,
            catalogue_offers_per_publisher: 16_384,
        }
    }
}

impl Config {
    /// Returns whether any partner may see the offers of other partners.
    pub(crate) fn allows_resale(&self) -> bool {
        self.expose.iter().any(|rule| rule.resale)
    }

    /// Returns the refusal for a node that has used up its messages per minute.
    pub(crate) fn too_many_messages(most: u32, retry_after: Span) -> Refusal {
        let text = format!("too many messages: the limit is {most} per minute");
        Refusal::new(Code::Overloaded, text).retry_after(retry_after)
    }
}
