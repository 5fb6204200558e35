//! The settings of the Contract Manager.

use kernel::{Backoff, Span};
use rear_proto::{Code, Order, Refusal};
use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Settings for the Contract Manager, which negotiates, renews and ends contracts.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        // -- asking ----------------------------------------------------------------------------------------
        /// Timeout for a request to reserve capacity, purchase it or renew a contract, including all retries.
        ///
        /// An agreement costs a round trip and a disk sync; this leaves half of the default *activate within* for the
        /// peering.
        pub answer_within: Span,
        /// Maximum number of attempts to send RESERVE and PURCHASE requests before the `answer-within` timeout.
        ///
        /// One retry is enough for a lost message. A relay retries when half of its time has passed.
        pub tries: u32,
        /// Delay before a request is retried. For a request to end a contract (RELEASE), the delay doubles with each
        /// retry.
        ///
        /// RELEASE is repeated for a whole lease, or until a contract that lasts without contact would have ended.
        pub repeat_after: Span,
        /// Timeout for one request to end a contract (RELEASE). It must be longer than `capacity-back-within`.
        ///
        /// The response waits until the capacity is free.
        pub release_answer_within: Span,

        // -- relaying --------------------------------------------------------------------------------------
        /// When this node resells capacity, the contract that it sells ends this much earlier than the contract that it
        /// bought. The margin is at most a tenth of the contract's shortest time limit. That is usually
        /// `activate-within`, so a contract that must be activated within 5s has a margin of at most 500ms.
        ///
        /// This ensures that the provider's end of a chain never ends first.
        pub nesting_margin: Span,
        /// The part of a request's timeout that a node reselling capacity reserves for its own work and for sending the
        /// response.
        ///
        /// Its own work is a disk sync.
        pub hop_margin: Span,

        // -- the three clocks ------------------------------------------------------------------------------
        /// How long this node has to activate a contract that it has bought, by connecting to the provider. After that,
        /// the contract expires at no cost.
        ///
        /// An order can set a time of its own.
        pub activate_within: Span,
        /// The longest `activate-within` that a buyer may request from this node.
        ///
        /// For that time, capacity may stand idle unpaid.
        pub max_activate_within: Span,
        /// How long this node holds a reservation for the buyer to purchase it.
        pub purchase_within: Span,
        /// How long the other party may go without responding before it is considered unreachable. Keepalives are sent
        /// three times in this period.
        ///
        /// A contract lasts for longer without contact, if its parties have agreed on that: see *max away*.
        pub lease: Span,
        /// How long a contract sold by this node may continue while its buyer is unreachable. With 0s, the contract
        /// ends after one `lease` period.
        ///
        /// For that time, workloads go on while the buyer's machine sleeps, and their capacity is not sold again.
        pub max_away: Span,
        /// Maximum duration of a contract that this node sells, and of each renewal.
        pub max_term: Span,
        /// Maximum duration of a contract that this node sells, including all renewals.
        pub max_total_term: Span,
        /// Percentage of an active contract's duration that passes before the contract is renewed.
        ///
        /// Two thirds leave a third of the term for retries.
        pub renew_at_percent: u64,

        // -- as a seller -----------------------------------------------------------------------------------
        /// Maximum difference between the clocks of buyer and seller.
        pub clock_skew: Span,
        /// Maximum time to wait for workloads to stop before answering a request to end their contract (RELEASE).
        ///
        /// The default is the grace period of 10 s, plus the time that a kill may take.
        pub capacity_back_within: Span,
        /// How long a buyer is guaranteed to keep capacity that it has reserved or bought, but isn't using yet. After
        /// that, unused reservations above the `unused-share` limit are cancelled if another order needs the capacity.
        ///
        /// An intent activates its contract within that time.
        pub unused_grace: Span,
        /// Percentage of an offer, or of a partner's quota, that unused reservations may keep after `unused-grace`.
        /// With 100, they are never cancelled for another order.
        pub unused_share: u8,
        /// Maximum time for which a buyer's orders are refused after it repeatedly reserves an offer without using it.
        /// 0s disables this.
        ///
        /// The third lapse costs `unused-grace`, and each further one twice as much.
        pub max_pause: Span,
        /// Maximum number of unused reservations per buyer, including contracts that aren't active yet.
        pub pending_per_buyer: usize,
        /// Maximum number of unused reservations per supernode, whether a partner's or this domain's. Supernodes have
        /// their own limit because they buy for many nodes.
        pub pending_per_partner: usize,
        /// Maximum number of unused reservations across all buyers.
        pub pending: usize,
        /// Maximum number of orders and renewals per hour from one buyer.
        ///
        /// The ledger keeps contracts that were active until `tombolo archive` moves them, with a kilobyte for each. A busy buyer
        /// needs less than the default.
        pub orders_per_hour: u32,
        /// Maximum number of orders and renewals per hour from one supernode.
        ///
        /// A supernode orders for many nodes: the default is enough for ten busy buyers.
        pub orders_per_hour_per_partner: u32,

        // -- memory ----------------------------------------------------------------------------------------
        /// How long an order's idempotency key, which identifies retries, is remembered after the order has ended.
        pub keys_kept: Span,
        /// Maximum number of remembered idempotency keys. At the limit, the oldest are forgotten.
        ///
        /// That is safe: an order older than a minute is refused anyway, so a forgotten key can't be used twice.
        pub max_keys: usize,
        /// Maximum number of refused orders remembered per buyer, including orders whose cancellation (RELEASE) arrived
        /// before the order itself.
        ///
        /// An early RELEASE came before its RESERVE.
        pub max_refusals_per_buyer: usize,
        /// Maximum number of ended contracts that the node lists. The same limit applies separately to ended
        /// reservations. Older contracts remain in the ledger on disk.
        pub ended_shown: usize,
        /// How long the ledger keeps a contract that ended without ever being active.
        ///
        /// Nobody owes anything for it. For contracts that an earlier version stored, the time counts from the upgrade.
        pub unused_kept: Span,
        /// Maximum number of never-activated contracts that the ledger keeps per peer. At the limit, the oldest are
        /// dropped early.
        pub max_unused_per_peer: usize,
        /// Maximum number of never-activated contracts that the ledger keeps across all peers.
        pub max_unused: usize,
    }
}

/// The longest deadline that this node accepts from a requester. Longer deadlines are shortened to this, which also
/// limits how long a refusal is remembered: for twice the deadline.
pub(crate) const MAX_DEADLINE: Span = Span::secs(60);

/// Grace period after a request's deadline before the request counts as lost.
pub(crate) const LOST_AFTER: Span = Span::secs(1);

/// The window of the hourly limits.
pub(crate) const HOUR: Span = Span::secs(3600);

impl Default for Config {
    fn default() -> Self {
        Self {
            answer_within: Span::secs(5),
            tries: 2,
            repeat_after: Span::millis(500),
            release_answer_within: Span::secs(20),
            nesting_margin: Span::secs(1),
            hop_margin: Span::millis(100),
            activate_within: Span::secs(10),
            max_activate_within: Span::secs(600),
            purchase_within: Span::secs(30),
            lease: Span::secs(60),
            max_away: Span::secs(3 * 86_400),
            max_term: Span::secs(30 * 86_400),
            max_total_term: Span::secs(365 * 86_400),
            renew_at_percent: 66,
            clock_skew: Span::secs(30),
            capacity_back_within: Span::secs(15),
            unused_grace: Span::secs(10),
            unused_share: 50,
            max_pause: Span::secs(600),
            pending_per_buyer: 32,
            pending_per_partner: 1024,
            pending: 4096,
            orders_per_hour: 6000,
            orders_per_hour_per_partner: 60_000,
            keys_kept: Span::secs(3600),
            max_keys: 65_536,
            max_refusals_per_buyer: 256,
            ended_shown: 1024,
            unused_kept: Span::secs(7 * 86_400),
            max_unused_per_peer: 1024,
            max_unused: 16_384,
        }
    }
}

impl Config {
    /// Returns the away time that this node grants for a new order: how long the contract may last without contact.
    pub(crate) fn granted_away(&self, order: &Order) -> Span {
        order.options.away.min(self.max_away)
    }

    /// Returns the *firm time* of a hold or contract: how long it is guaranteed not to be cancelled while it is unused.
    /// `None` if it is guaranteed until it expires, which happens after `lasts`.
    ///
    /// At a relay, `backing` is what is left of the next hop's firm time. The relay can't guarantee more than that.
    pub(crate) fn firm_time(&self, lasts: Span, backing: Option<Span>) -> Option<Span> {
        // With a share of 100 %, this node never cancels an unused reservation for another order.
        let own = if self.unused_share < 100 { Some(self.unused_grace) } else { None };
        let shortest = [own, backing].into_iter().flatten().min();
        shortest.filter(|firm| *firm < lasts)
    }

    /// Returns the back-off between the tries of a RELEASE.
    ///
    /// It is normally short enough for several tries in one lease. It is long if the other party `is_overdue`, which
    /// means silent for a whole lease, because a new connection to that party triggers the next try anyway.
    pub(crate) fn release_again(&self, is_overdue: bool) -> Backoff {
        let longest = if is_overdue { self.lease.times(10) } else { self.lease.divided(6) };
        Backoff { first: self.repeat_after, longest: self.repeat_after.max(longest) }
    }

    /// Returns the term that this node grants to an order that asks for the term `ordered`.
    pub(crate) fn granted_term(&self, ordered: Span) -> Span {
        ordered.min(self.max_term).min(self.max_total_term)
    }

    /// Returns the interval between keepalives to one peer.
    pub(crate) fn keepalive_every(&self) -> Span {
        // A lease of zero would otherwise make the node send keepalives without pause.
        self.lease.divided(3).max(Span::millis(10))
    }

    /// Returns the refusal for a buyer that has reached its hourly limit of orders and renewals, with the time after
    /// which the buyer may retry.
    pub(crate) fn too_many_orders(most: u32, retry_after: Span) -> Refusal {
        let text = format!("this borrower has reached the limit of {most} orders and renewals per hour");
        Refusal::new(Code::Overloaded, text).retry_after(retry_after)
    }

    /// Returns the timeout of a single try.
    pub(crate) fn try_within(&self) -> Span {
        self.answer_within.divided(u64::from(self.tries)).max(Span::millis(1))
    }
}
