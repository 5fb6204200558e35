//! The list of all extensions. An entry reads `NAME: type = number, format;`, and its comment is its row in the manual.
//!
//! Rows and signed values contain extensions, so an entry that they may hold keeps its number and its format.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FederationId, FlavourId, Key, Resources, Span};

use super::{
    declaration::{extended, extensions},
    extended::Extended,
    extension::Extension,
    format::{BYTES, EPOCH, FLAG, LOSSY_TEXT, MILLIS, MILLIS_AND_BOOL, TEXT, U32_BIG_ENDIAN, U64_BIG_ENDIAN, encoded},
};
use crate::{
    burst::ContainerSet,
    cause::Cause,
    contract::{Contract, Order, Reserved},
    data::{StopOrder, VolumeState},
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::{Domain, Epoch, Party},
    governance::{FederationRules, Proposal},
    lending::NoticeCause,
    membership::Certificate,
    message::{Accept, Accepted, GovernanceSync, Hello, Joined, Keepalive, List, PurchaseRequest, Release, Reserve},
    operator::{Description, ManagedState, Quota, Statement, ZoneId},
    signed::Signed,
    user::UserName,
    wire::extensions::Extensions,
};

/// Stands for the first message of a stream in a tunnel, which the daemon defines.
#[derive(Debug)]
pub struct TunnelOpening;

/// Stands for the response to a [`TunnelOpening`].
#[derive(Debug)]
pub struct TunnelAnswer;

/// Stands for the list of services that a provider gets through a tunnel.
#[derive(Debug)]
pub struct TunnelServices;

extended!(Hello, Joined, Accept, Statement, ManagedState, GovernanceSync, List, Release, Keepalive);
extended!(Accepted, Certificate, FederationRules, Proposal);
extended!(Reserve, PurchaseRequest, Order, Reserved, Contract, FabricRequestMessage, FabricResponseMessage);

extensions! {
    hello: Hello, "HELLO" {
        /// Sent once per connection between members of a domain. Lists up to 32 known members, each with its
        /// certificate and addresses.
        KNOWN_MEMBERS: Vec<(Signed<Certificate>, Vec<String>)> = 1, encoded();
        /// The sender's run number, which increases each time the sender starts (4 bytes, big-endian). If the number
        /// has changed, the sender may have forgotten earlier messages.
        RUN: u32 = 2, U32_BIG_ENDIAN;
        /// One byte, sent between partners' supernodes. The byte is 1 if the receiver's domain may use the offers that
        /// the sender shows it, 0 if that domain may not use them, and 2 if that domain is no longer a partner.
        GRANTS_ACCESS: u8 = 4, encoded();
        /// Present, without a value, if the sender's previous HELLO got no response. The sender is therefore missing
        /// the member list that the response would have contained.
        UNANSWERED: () = 5, FLAG;
        /// The sequence number of the last STATEMENT that the sender received, encoded as an optional value. Sent by
        /// the supernode that manages the partnership.
        LAST_RECEIVED: Option<Epoch> = 6, encoded();
        /// The sequence number of this HELLO since the sender started (8 bytes, big-endian), sent together with
        /// extension 2. If a HELLO arrives out of order, the receiver ignores the addresses in that HELLO, and all of
        /// its extensions except 1 and 5.
        NUMBER: u64 = 7, U64_BIG_ENDIAN;
        /// The sender's name, as plain UTF-8. Only sent within a domain.
        NAME: String = 8, TEXT;
        /// The names of the members listed in extension 1, in the same order. An unnamed member has an empty string.
        KNOWN_NAMES: Vec<String> = 9, encoded();
        /// The sender's addresses that may be given to other domains. Only sent within a domain.
        OUTER_ADDRESSES: Vec<String> = 10, encoded();
        /// Sent by an issuer to the members of its domain. Holds two maps. The first gives the user's name for each
        /// node that the issuer invited on behalf of a user. The second gives the resource limits for each user name.
        USERS: Vec<u8> = 16..=22, BYTES;
        /// Sent between partners' supernodes. Lists the sender's signed sums of the capacity that the two nodes have
        /// lent to each other, one entry for each month. The response has the receiver's sums for the same months.
        USAGE: Vec<u8> = 23, BYTES;
    }
    joined: Joined, "`Joined`" {
        /// The domain's secret (32 bytes). Only sent to supernodes.
        SECRET: [u8; 32] = 1, encoded();
    }
    certificate: Certificate, "a certificate" {
        /// Marks a *temporary* member: the digest of its invitation's secret, and its user. Such a certificate isn't
        /// renewed, and other nodes forget its holder soon after it has disconnected.
        TEMPORARY: (kernel::Digest, Option<crate::user::UserName>) = 1, encoded();
    }
    accept: Accept, "ACCEPT" {
        /// A message for the other operator, as up to 512 bytes of plain UTF-8. Sent when a domain requests a
        /// partnership without a secret.
        MESSAGE: String = 1, LOSSY_TEXT;
        /// The id and name of a pool. If the message has no invitation secret, the sender is a member of this pool, and
        /// asks the receiver to become its partner. If it has the secret from the receiver's reply to an invitation,
        /// the sender is admitting the receiver to the pool.
        POOL: (FederationId, String) = 2, encoded();
    }
    accepted: Accepted, "`Accepted`" {
        /// The id and name of the pool that the invitation admits the receiver to.
        POOL: (FederationId, String) = 1, encoded();
    }
    statement: Statement, "STATEMENT" {
        /// Present, without a value, if the receiver may introduce the sender to its other partners.
        MAY_BE_NAMED: () = 1, FLAG;
        /// Lists the sender's partners that have agreed to be introduced to others. The list is truncated to fit the
        /// extension's size limit. Each entry holds a domain and one of its supernodes, with that supernode's
        /// addresses.
        NAMED: Vec<(Domain, Party)> = 2, encoded();
        /// The incomplete description that an HTTP partner has sent of itself so far. The extension is removed once the
        /// description is complete. Only appears in the statement that a supernode stores on behalf of that partner.
        DESCRIPTION: Description = 3, encoded();
        /// The quota per zone, if the sender shares all of its current and future zones.
        SHARES_ALL: Quota = 4, encoded();
        /// Lists the zones that the sender shares with the receiver because both belong to the same federation (a group
        /// of partner domains). The receiver should request access to these zones. The value for each zone is 1 if the
        /// zone is also shared with the receiver directly, and 0 otherwise.
        FOR_FEDERATIONS: Vec<u8> = 5, BYTES;
        /// The receiver shares some zones through a federation, and names them in extension 5 of its own STATEMENT.
        /// This extension lists which of those zones the sender has registered before.
        REGISTERED_FOR_FEDERATIONS: BTreeSet<ZoneId> = 6, encoded();
        /// Present if the sender automatically registers every zone that the receiver shares. Lists the zones that the
        /// sender has registered before.
        FOLLOWS: BTreeSet<ZoneId> = 7, encoded();
        /// Present, without a value, if the receiver has withdrawn all zones that the sender had registered
        /// automatically. The sender uses this extension to remember that the loan has ended, and the receiver ignores
        /// it.
        LOAN_ENDED: () = 8, FLAG;
        /// Introduces other members of a pool: lists their supernodes, each with its domain and addresses. A domain
        /// introduces the members whose admission it has proposed, and introduces all other members to them.
        POOL_MEMBERS: Vec<(DomainKey, Party)> = 10..=13, encoded();
        /// The address, fingerprint, id and certificates of an HTTP partner. Only appears inside KEEPING, in this
        /// domain's statement for that partner.
        HTTP_PARTNER: Vec<u8> = 100..=103, BYTES;
    }
    keeping: ManagedState, "KEEPING" {
        /// A map from each partner domain to its name as the partner's operator wrote it. A partner is only included if
        /// the sender's domain knows it by a different name. The map is truncated to fit the extension's size limit.
        WRITTEN_NAMES: BTreeMap<DomainKey, String> = 1, encoded();
        /// The zones that are shared with federations, as a map from (zone, federation) to the resource limit.
        FEDERATION_SHARES: BTreeMap<(ZoneId, FederationId), Resources> = 2, encoded();
    }
    minutes: GovernanceSync, "MINUTES" {
        /// Present, without a value, if the domain that proposed the federation has deleted it.
        DELETED: () = 1, FLAG;
    }
    rules: FederationRules, "a federation's rules" {
        /// Present, without a value, if the federation is a pool: its members become partners by themselves, and vote
        /// for each member that the founder proposes. Only counts in the proposal that creates the federation.
        POOL: () = 1, FLAG;
    }
    proposal: Proposal, "a proposal" {
        /// Present, without a value, if the proposal removes a member of a pool for being absent. That member may then
        /// vote too, and a single no fails the proposal. Without one, it may pass at its end, however few have voted.
        /// Voting must last for at least three days.
        ABSENT: () = 1, FLAG;
    }
    list_flavours: List, "LIST_FLAVOURS" {
        /// The id of the only flavour that the receiver should return (16 bytes). A malformed id matches no flavour.
        ONLY: FlavourId = 1, encoded();
        /// The id of the offer under which the sender's data is stored (16 bytes). For a resold offer, this is the id
        /// of the original offer. The receiver returns this offer first, even if it doesn't match the query. If the
        /// sender is no longer allowed to see the offer, the receiver returns a stub (an offer without capacity)
        /// instead.
        WITH_DATA: FlavourId = 2, encoded();
        /// Present, without a value, if the sender also wants busy offers. If there are fewer matches than the query's
        /// limit, the receiver adds offers that fail to match only because guests (workloads of other domains) occupy
        /// them, or because the offers are currently closed to guests.
        BUSY: () = 3, FLAG;
    }
    reserve: Reserve, "RESERVE" {
        /// The time since the first attempt, in milliseconds (8 bytes). Only sent in retries. A relay that has
        /// restarted uses this time to work out when the request began, so that the relay and the next node measure
        /// time limits from the same moment.
        AGE: Span = 1, MILLIS;
    }
    purchase: PurchaseRequest, "PURCHASE" {
        /// The time since the first attempt, in milliseconds (8 bytes). Only sent in retries.
        AGE: Span = 1, MILLIS;
    }
    release: Release, "RELEASE" {
        /// Present, without a value, if a relay asks the seller to let running job tasks save their state before the
        /// contract ends. The seller answers `Unavailable`, and sends its own RELEASE once the tasks have been saved.
        VACATE: () = 1, FLAG;
        /// Present, without a value, if the buyer is withdrawing a standby order (an order that asks a full provider to
        /// free capacity by preempting guests). The `key` field of the RELEASE is then the id of that standby order.
        WITHDRAW_STANDBY: () = 2, FLAG;
    }
    keepalive: Keepalive, "KEEPALIVE" {
        /// Sent by a supernode to a member of its domain. Gives the current terms of up to 32 partners that have
        /// contracts on that member. Each partner's terms have the format of extension 6 of an order.
        SHARES: Vec<(DomainKey, ZoneId, u64, bool)> = 1, encoded();
        /// Gives the CPU limit of each partner in extension 1, in the same order. See extension 14 of an order.
        CPU_LIMITS: Vec<u64> = 2, encoded();
    }
    order: Order, "an order" {
        /// How long the buyer wants the contract to remain valid while the two parties can't reach each other (the
        /// *away* time), in milliseconds (8 bytes).
        AWAY: Span = 1, MILLIS;
        /// Identifies an earlier order by its idempotency key (16 bytes). The new order reuses the earlier order's
        /// tunnel key, which encrypts the channel to the provider. Only the buyer reads this extension.
        CHANNEL: Key = 2, encoded();
        /// The duration of each renewal in milliseconds (8 bytes), if it differs from the order's term. Only the buyer
        /// reads this extension.
        RENEWAL: Span = 3, MILLIS;
        /// Present, without a value, if the buyer orders for itself, not as a relay.
        OWN: () = 4, FLAG;
        /// Present, without a value, in a relay's order if the relay's buyer wants to reuse the data kept from an
        /// earlier order.
        RETURNS: () = 5, FLAG;
        /// Sent by a supernode to a member of its domain. Gives the partner that placed the order, the zone, the
        /// partner's storage limit in that zone in bytes, and whether the zone is lent to the partner.
        SHARE: (DomainKey, ZoneId, u64, bool) = 6, encoded();
        /// Present, without a value, if the reservation only tests whether an existing contract could grow by the
        /// requested resources. The offer's minimum size and step size don't apply, and the reservation can't be
        /// purchased.
        PROBE: () = 7, FLAG;
        /// Marks the order as a standby order: if the provider is full, it may preempt guests to free capacity for this
        /// order. The value is an id (16 bytes) that stays the same each time the buyer repeats the order.
        STANDBY: Key = 8, encoded();
        /// The name of the user for whom the buyer orders. Only sent within a domain.
        USER: UserName = 9, encoded();
        /// Two opaque ids (16 bytes each) that identify the user and the node that placed the original order. The
        /// provider uses them to let the users of one domain take turns. Only supernodes send this extension.
        HOLDER: (Key, Key) = 10, encoded();
        /// Sent by a supernode to a member of its domain. Gives the amounts by which a partner's standby order exceeds
        /// the partner's quota. The provider never grants such an order, but may ask the partner's other users to give
        /// up some of their job slots.
        EXCESS: Resources = 11, encoded();
        /// An opaque id (16 bytes) that is the same in all orders for one workload, so that a provider can refuse a
        /// workload that the machine's owner has evicted. Orders that only fetch data or results don't have this
        /// extension.
        WORKLOAD: Key = 12, encoded();
        /// Labels a workload's data, so that a borrower can get the data back after replacing a lost key. The label is
        /// a digest (16 bytes) of the names of the application and the replica. It is followed by 1 if the order may
        /// take over data that was stored under the borrower's earlier key. A supernode only labels its own workloads,
        /// and not those that belong to a user. The lender's supernode combines the label with the borrower's original
        /// key before passing it on to a member.
        DATA_LABEL: (Key, bool) = 13, encoded();
        /// Accompanies extension 6. Gives the most CPU that the partner's workloads may use together on the member's
        /// machine, in thousandths of a core. With 0, or without the extension, they only get what they have reserved.
        CPU_LIMIT: u64 = 14, encoded();
    }
    hold: Reserved, "a hold" {
        /// How long the seller will keep the contract valid while it can't reach the buyer, in milliseconds (8 bytes).
        AWAY: Span = 1, MILLIS;
        /// The period after signing during which the seller will not cancel the reservation in favour of another order,
        /// in milliseconds (8 bytes).
        FIRM: Span = 2, MILLIS;
        /// The notice period that the seller will have to give before it ends the contract early, in milliseconds (8
        /// bytes).
        NOTICE: Span = 3, MILLIS;
    }
    contract: Contract, "a contract" {
        /// How long the seller keeps the contract valid while it can't reach the buyer, in milliseconds (8 bytes).
        AWAY: Span = 1, MILLIS;
        /// The period after signing during which the seller will not cancel the reservation in favour of another order,
        /// in milliseconds (8 bytes).
        FIRM: Span = 2, MILLIS;
        /// The notice period that the seller must give before it ends the contract early, in milliseconds (8 bytes). A
        /// contract without this extension is *firm*: it can't be preempted.
        NOTICE: Span = 3, MILLIS;
    }
    fabric_request: FabricRequestMessage, "a request in a channel" {
        /// The message's version, which lets the receiver detect outdated messages. It consists of the sender's run
        /// number (4 bytes) and a counter (8 bytes). Sent in Deploy, Undeploy, Status and Returned messages.
        VERSION: Epoch = 1, EPOCH;
        /// In a Status message, says why the workload failed or restarted. The value is the number of one of the causes
        /// listed in `rear-proto/src/cause.rs`, followed by the exit code if the workload exited.
        CAUSE: Cause = 2, encoded();
        /// Present, without a value, in an Undeploy message if the provider should keep the workload's data for a later
        /// order with the same tunnel key.
        KEEP_DATA: () = 5, FLAG;
        /// In a ResourceRequest message, asks the provider to use Liqo for the contract. The value is the id of the
        /// consumer's cluster, as plain UTF-8.
        LIQO: String = 6, TEXT;
        /// In a Deploy message, carries the workload's credentials for the purchased services that it uses. The buyer
        /// gets these credentials from each service's seller, by opening a stream to port 0 of the service.
        ACCOUNTS: Vec<u8> = 16..=27, BYTES;
        /// Present, without a value, in an Undeploy message if the workload is being stopped but its owner has not
        /// deleted it. Sent together with extension 5. The provider keeps the stopped containers. When the data
        /// expires, the provider may mark it as overdue instead of deleting it.
        WANTED: () = 28, FLAG;
        /// In a Deploy message, one byte of bit flags. Flag 1 makes each `VOLUME` of an image persistent, and lets a
        /// container keep its files as long as its image and settings are unchanged. Flag 2 restarts a workload that
        /// the provider has stopped, even with `restart: never`. Flag 4 prevents the workload from starting if the
        /// volumes of its earlier run are missing. Flag 8 makes the provider check for newer images, even if it could
        /// reuse stopped containers. Flag 16 allows `sudo` in new containers. Flag 32 marks a server that can't move,
        /// which the provider may stop at the beginning of a notice.
        DATA_FLAGS: u8 = 29, encoded();
        /// In a Deploy message, says how many bytes the workload may write beyond its reserved storage (8 bytes,
        /// big-endian).
        ALLOWANCE: u64 = 30, U64_BIG_ENDIAN;
        /// In a Status message, says whether the workload's persistent volumes exist: 0 if they all do, and 1 if one is
        /// missing.
        VOLUMES: VolumeState = 31, encoded();
        /// In a Status message, lists the workload's persistent volumes, each with its identifier in the pod and its
        /// disk usage in bytes. The list is truncated to fit the extension's size limit of 4 KiB.
        VOLUME_USE: Vec<(String, u64)> = 32, encoded();
        /// In a Status message, lists warnings about the workload. The list is truncated to fit the extension's size
        /// limit of 4 KiB.
        WARNINGS: Vec<String> = 33, encoded();
        /// In a Status message, announces that the provider is taking its capacity back. The value is the time until
        /// the workload must stop, followed by the number of one of the reasons listed in `rear-proto/src/lending.rs`.
        NOTICE: (Span, NoticeCause) = 34, encoded();
        /// In a Deploy message, identifies the workload's application (16 bytes), and gives the workload's rank in the
        /// application's shutdown order (1 byte). When a provider stops several workloads of an application, those with
        /// a lower rank end first. Another 16 bytes give the ranks of the workload's containers, one byte for each
        /// container.
        STOP_ORDER: StopOrder = 35, encoded();
        /// In a Status message, announces that the machine's owner has evicted the workload. The value is the
        /// explanation, as plain UTF-8.
        EVICTION: String = 38, TEXT;
        /// In a Deploy message, gives the name of the workload's application as plain UTF-8, for the provider's
        /// operator to see. The provider ignores a name that isn't a DNS label.
        APPLICATION: String = 40, TEXT;
        /// In a Status message, lists the bytes that a cluster has set aside for each persistent volume, in the same
        /// format as extension 32.
        VOLUME_CAPACITIES: Vec<(String, u64)> = 41, encoded();
        /// In a Deploy message, marks the containers that may use more CPU than they have reserved. The value is a
        /// `u16` whose lowest bit stands for the pod's first container. Init containers come first.
        BURSTABLE: ContainerSet = 42, encoded();
        /// Present, without a value, in an Undeploy message if the consumer wants the end of the workload's log. If the
        /// provider has any lines, it confirms the stop with `Logs` instead of `Done`, with the same extensions.
        WANTS_LOG: () = 43, FLAG;
    }
    deployed: FabricResponseMessage, "`Deployed`" {
        /// The message's version, in the same format as extension 1 of a request in a channel.
        VERSION: Epoch = 1, EPOCH;
        /// Why the workload failed or restarted, in the same format as extension 2 of a Status message.
        CAUSE: Cause = 2, encoded();
        /// Whether the workload's persistent volumes exist, in the same format as extension 31 of a Status message.
        VOLUMES: VolumeState = 3, encoded();
        /// The disk usage of each persistent volume, in the same format as extension 32 of a Status message.
        VOLUME_USE: Vec<(String, u64)> = 32, encoded();
        /// Warnings about the workload, in the same format as extension 33 of a Status message.
        WARNINGS: Vec<String> = 33, encoded();
        /// The space set aside for each persistent volume, in the same format as extension 41 of a Status message.
        VOLUME_CAPACITIES: Vec<(String, u64)> = 41, encoded();
    }
    resource_offer: FabricResponseMessage, "`ResourceOffer`" {
        /// The message's version, in the same format as extension 1 of a request in a channel.
        VERSION: Epoch = 1, EPOCH;
        /// How long the provider keeps data after the contract ends, in milliseconds (8 bytes). One more byte follows,
        /// which is 1 if the provider still has data from an earlier contract.
        DATA: (Span, bool) = 5, MILLIS_AND_BOOL;
        /// The answer to a request to use Liqo. On success, the value is 0, followed by the id of the provider's
        /// cluster. On failure, the value is 1 (the clusters aren't peered), 2 (there is a relay between them), 3 (the
        /// contract uses another cluster) or 4 (any other reason). If this extension is absent, the provider doesn't
        /// use Liqo.
        LIQO: Vec<u8> = 6, BYTES;
        /// Present, without a value, if the provider marks data as overdue instead of deleting it when the retention
        /// period ends. This applies to any data that its owner has not deleted. Sent together with extension 5.
        OVERDUE: () = 7, FLAG;
        /// The longest time that the provider gives a workload to shut down, in milliseconds (8 bytes).
        LONGEST_GRACE: Span = 8, MILLIS;
        /// Announces that the provider is taking its capacity back, in the same format as extension 34 of a Status
        /// message.
        NOTICE: (Span, NoticeCause) = 34, encoded();
    }
    opening: TunnelOpening, "a tunnel's `Opening`" {
        /// Identifies the initiator's hop, which is its connection to the next node (16 bytes). The value is derived
        /// from the fixed string `hop of a stream 1`, the contract's id, and both parties' ids in ascending order.
        HOP: Key = 3, encoded();
    }
    answer: TunnelAnswer, "a tunnel's `Answer`" {
        /// Present, without a value, if the responder is on the same hop as the initiator, so there is no relay between
        /// them.
        SAME_HOP: () = 3, FLAG;
    }
    services: TunnelServices, "a list of services" {
        /// The permit for links: the replicas at other providers that the workload may connect to, and the ports that
        /// they may open. A provider that gets one reports the paths of its links on the same stream.
        PERMIT: Vec<u8> = 4, BYTES;
    }
}
