//! The settings of the Federation Manager.

use kernel::{Backoff, NodeId, Span};
use rear_proto::{Code, Refusal};
use serde::{Deserialize, Serialize};

use crate::catalogues::CatalogueAddress;

kernel::settings! {
    /// Settings for the Federation Manager, which keeps track of the domain's members and partners.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Config {
        /// Lifetime of a node's membership certificate, which is renewed halfway through that time.
        ///
        /// 30 days: a node can be off for a fortnight without needing a new token, and a removed node is locked out
        /// after a month at the latest, even if no other node hears of its removal.
        pub certificate_life: Span,
        /// Lifetime of the domain's descriptor, a signed record that lists its supernodes. An issuer (a node that may
        /// admit members) renews it halfway through that time.
        pub descriptor_life: Span,
        /// Lifetime of the list of issuers, the nodes that may admit members. The list is signed when the domain is
        /// created, and can't be renewed.
        ///
        /// Ten years, since that key may be stored offline. `init --domain` creates the list.
        pub list_life: Span,
        /// Timeout for greeting another node (HELLO) and for joining a domain (JOIN).
        pub hello_deadline: Span,
        /// Delay before greeting a node again (HELLO) if it hasn't answered. The delay doubles with each retry, until
        /// it is 32 times as long.
        pub hello_retry: Span,
        /// Minimum interval between two rounds of HELLO messages that tell other nodes about changes to the domain.
        ///
        /// It bounds the delay of each hop, so a removal reaches the whole domain within a second; many removals at
        /// once cost one round.
        pub spread_every: Span,
        /// Delay before this node tries again to renew its certificate.
        pub renew_retry: Span,
        /// Maximum number of known members. At the limit, disconnected ones whose certificates expire first are
        /// forgotten.
        pub members: usize,
        /// Maximum number of members to which this node stays connected, apart from the domain's supernodes.
        ///
        /// Each connection costs keepalives and a socket; the default is twice the number of endpoints of one LIST.
        pub keep_connected: usize,
        /// Maximum number of catalogues and partners' supernodes that a supernode stays connected to.
        pub keep_abroad: usize,
        /// Maximum number of members that a new member is told about.
        pub peers: usize,
        /// Maximum number of unexpired tokens for joining the domain.
        ///
        /// Used tokens count, too.
        pub tokens: usize,
        /// The longest lifetime that an invitation token may have.
        ///
        /// Operators forget tokens that are valid for longer.
        pub longest_ttl: Span,
        /// Maximum number of greetings (HELLO) from one node within `rate-window`.
        ///
        /// A node sends one to connect, and one for each change that it passes on.
        pub hellos: u32,
        /// Maximum number of requests to join the domain (JOIN) from one node within `rate-window`.
        ///
        /// A secret has 128 bits, so nobody needs many attempts.
        pub joins: u32,
        /// Maximum number of requests to become partners (ACCEPT) from one node within `rate-window`.
        ///
        /// The reason is the same as for JOINs.
        pub accepts: u32,
        /// The time window for the rate limits `hellos`, `joins` and `accepts`.
        pub rate_window: Span,
        /// Minimum interval between updates to the domain's descriptor (the signed list of its supernodes) when only
        /// their addresses have changed.
        ///
        /// At least a second: each description goes to every member and partner.
        pub describe_every: Span,
        /// Timeout for accepting an invitation.
        ///
        /// It includes the time to connect.
        pub accept_deadline: Span,
        /// Whether partners may introduce this domain to their own partners. If so, this domain also tells each partner
        /// about its other partners that allow introductions.
        pub introductions: bool,
        /// Whether domains may request a partnership without a token; an operator approves each request
        /// (`partner requests`).
        ///
        /// Off by default, since every node that can connect could send such requests.
        pub requests: bool,
        /// Whether a partner that uses HTTP may renew its certificate without an operator's approval, if the
        /// certificate authority or the key stays the same.
        pub renewals: bool,
        /// How long an HTTP partner's previous certificate is still accepted after its new one is first seen.
        ///
        /// A week lets a partner with several machines install the new one on all of them.
        pub renewal_overlap: Span,
        /// The multiaddresses that a supernode announces to other domains, such as "/dns/edge.example.org/tcp/7401".
        /// Members still get all addresses. If the list is empty, other domains also get all addresses.
        pub outer_addresses: Vec<String>,
        /// Maximum number of known partners, including recently removed ones.
        pub partners: usize,
        /// Maximum number of unexpired invitations to become a partner.
        ///
        /// Used invitations count, too.
        pub invitations: usize,
        /// Maximum number of nodes from other domains that a catalogue keeps track of.
        ///
        /// Each can bring 64 KiB of removals to remember.
        pub visitors: usize,
        /// The catalogues where a supernode publishes and searches for offers. They may belong to any domain. Give
        /// their addresses, such as `["/ip4/192.0.2.1/udp/7401/quic-v1/p2p/12D3KooW…"]`.
        pub catalogues: Vec<CatalogueAddress>,
        /// Ids of nodes whose requests are all refused, even with valid credentials.
        pub blocked: Vec<NodeId>,
    }
}

impl Default for Config {
    fn default() -> Self {
        const DAY: u64 = 86_400;
        Self {
            certificate_life: Span::secs(30 * DAY),
            descriptor_life: Span::secs(30 * DAY),
            list_life: Span::secs(3650 * DAY),
            hello_deadline: Span::secs(5),
            hello_retry: Span::secs(1),
            spread_every: Span::millis(200),
            renew_retry: Span::secs(60),
            members: 4096,
            keep_connected: 64,
            keep_abroad: 128,
            peers: 16,
            tokens: 1024,
            longest_ttl: Span::secs(30 * DAY),
            hellos: 60,
            joins: 10,
            accepts: 10,
            rate_window: Span::secs(10),
            describe_every: Span::secs(1),
            accept_deadline: Span::secs(10),
            requests: false,
            introductions: false,
            renewals: true,
            renewal_overlap: Span::secs(7 * DAY),
            outer_addresses: Vec::new(),
            partners: 1024,
            invitations: 256,
            visitors: 512,
            catalogues: Vec::new(),
            blocked: Vec::new(),
        }
    }
}

impl Config {
    /// Returns the back-off for messages to a node that does not respond.
    pub(crate) const fn backoff(&self) -> Backoff {
        Backoff { first: self.hello_retry, longest: self.hello_retry.times(32) }
    }

    /// Returns the refusal for a node that has sent more than `most` requests of a kind within `rate_window`.
    pub(crate) fn too_many(&self, most: u32, kind: &str, retry_after: Span) -> Refusal {
        let text = format!("more than {most} {kind} requests in {}", self.rate_window);
        Refusal::new(Code::Overloaded, text).retry_after(retry_after)
    }
}
