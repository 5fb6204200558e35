//! The list of all extensions. An entry reads `NAME: type = number, format;`, and its comment is its row in the manual.
//!
//! Never change the number or the format of a released entry, and never use its number again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FederationId, FlavourId, Key, Resources, Span};

use super::{
    declaration::{extended, extensions},
    extended::Extended,
    extension::Extension,
    format::{
        BYTES, EPOCH, FLAG, LOSSY_TEXT, MILLIS, MILLIS_AND_BOOL, TEXT, U32_BIG_ENDIAN, U32_LITTLE_ENDIAN,
        U64_BIG_ENDIAN, encoded,
    },
};
use crate::{
    cause::Cause,
    contract::{Contract, Order, Reserved},
    data::VolumeState,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::{Domain, Epoch, Party},
    membership::Certificate,
    message::{Accept, GovernanceSync, Hello, Joined, List, PurchaseRequest, Release, Reserve},
    operator::{Description, ManagedState, Quota, Statement, ZoneId},
    signed::Signed,
    wire::extensions::Extensions,
};

/// Stands for the first message of a stream in a tunnel, which the daemon defines.
#[derive(Debug)]
#[non_exhaustive]
pub struct TunnelOpening;

/// Stands for the response to a [`TunnelOpening`].
#[derive(Debug)]
#[non_exhaustive]
pub struct TunnelAnswer;

/// Stands for the list of services that a provider gets through a tunnel.
#[derive(Debug)]
#[non_exhaustive]
pub struct TunnelServices;

extended!(Hello, Joined, Accept, Statement, ManagedState, GovernanceSync, List, Release);
extended!(Reserve, PurchaseRequest, Order, Reserved, Contract, FabricRequestMessage, FabricResponseMessage);

extensions! {
    hello: Hello, "HELLO" {
        /// Between members, once per connection: up to 32 known members, each with its certificate and addresses.
        KNOWN_MEMBERS: Vec<(Signed<Certificate>, Vec<String>)> = 1, encoded();
        /// The sender's run number, 4 bytes, big-endian. If it has changed, the sender may have forgotten earlier messages.
        RUN: u32 = 2, U32_BIG_ENDIAN;
        /// Between supernodes of partners, one byte: whether the receiver's domain may use the flavours exposed to it (1 or
        /// 0), or 2 if it is no longer a partner.
        GRANTS_ACCESS: u8 = 4, encoded();
        /// Empty: the previous HELLO got no response, so the sender is missing the member list from that response.
        UNANSWERED: () = 5, FLAG;
        /// From the supernode that manages the partner: the number of the last STATEMENT received (an option).
        LAST_RECEIVED: Option<Epoch> = 6, encoded();
        /// Sent with extension 2: the number of this HELLO in the sender's run, 8 bytes, big-endian. If a HELLO arrives
        /// after a later one, the receiver ignores its addresses, and all its extensions except 1 and 5.
        NUMBER: u64 = 7, U64_BIG_ENDIAN;
        /// Between members: the sender's name, as plain UTF-8.
        NAME: String = 8, TEXT;
        /// Sent with extension 1: the names of those members in the same order, empty for a member without one.
        KNOWN_NAMES: Vec<String> = 9, encoded();
        /// Between members: which of the sender's addresses may be given to other domains.
        OUTER_ADDRESSES: Vec<String> = 10, encoded();
    }
    joined: Joined, "`Joined`" {
        /// For supernodes: the domain's secret, 32 bytes.
        SECRET: [u8; 32] = 1, encoded();
    }
    accept: Accept, "ACCEPT" {
        /// In a partner request, which has no secret: a message for the other operator, as plain UTF-8, at most 512
        /// bytes.
        MESSAGE: String = 1, LOSSY_TEXT;
    }
    statement: Statement, "STATEMENT" {
        /// Empty: the receiver may introduce the sender to its other partners.
        MAY_BE_NAMED: () = 1, FLAG;
        /// The sender's partners that allow introductions: (domain, one of its supernodes with addresses), as many as
        /// fit.
        NAMED: Vec<(Domain, Party)> = 2, encoded();
        /// Only in the stored statement of a partner over HTTP: its description, while that is incomplete.
        DESCRIPTION: Description = 3, encoded();
        /// The quota per zone, if the sender shares all of its current and future zones.
        SHARES_ALL: Quota = 4, encoded();
        /// The zones that the receiver has as a member of a federation, and should register (zone → 0, or 1 if it is also
        /// shared by name).
        FOR_FEDERATIONS: Vec<u8> = 5, BYTES;
        /// The zones in the receiver's extension 5 that the sender has registered before.
        REGISTERED_FOR_FEDERATIONS: BTreeSet<ZoneId> = 6, encoded();
        /// Present if the sender automatically registers every zone that the receiver shares. Lists the zones that it
        /// has registered before.
        FOLLOWS: BTreeSet<ZoneId> = 7, encoded();
        /// Only in a link's own statement inside KEEPING: the address, fingerprint, id and certificates of a partner over HTTP.
        HTTP_PARTNER: Vec<u8> = 100..=103, BYTES;
    }
    keeping: ManagedState, "KEEPING" {
        /// The partners' names as their operators have written them (domain → name), where these differ from the local names,
        /// as many as fit.
        WRITTEN_NAMES: BTreeMap<DomainKey, String> = 1, encoded();
        /// The zones that are shared with federations ((zone, federation) → limit).
        FEDERATION_SHARES: BTreeMap<(ZoneId, FederationId), Resources> = 2, encoded();
    }
    minutes: GovernanceSync, "MINUTES" {
        /// Empty: the domain that proposed the federation has deleted it.
        DELETED: () = 1, FLAG;
        /// Empty: the sender can read messages about networks. Other nodes would refuse the whole MINUTES, so they get no such
        /// message, and no other proposal builds on one.
        KNOWS_NETWORKS: () = 2, FLAG;
    }
    list_flavours: List, "LIST_FLAVOURS" {
        /// A flavour's id, 16 bytes: return only that one. A malformed id matches no flavour.
        ONLY: FlavourId = 1, encoded();
        /// The origin or the id of the offer that has the sender's data, 16 bytes: return it first, even if it doesn't match.
        WITH_DATA: FlavourId = 2, encoded();
    }
    reserve: Reserve, "RESERVE" {
        /// In a retry: milliseconds since the first attempt, 8 bytes. A relay that has restarted counts from the first
        /// try, as the next hop does.
        AGE: Span = 1, MILLIS;
    }
    purchase: PurchaseRequest, "PURCHASE" {
        /// In a retry: milliseconds since the first attempt, 8 bytes.
        AGE: Span = 1, MILLIS;
    }
    release: Release, "RELEASE" {
        /// Empty, from a relay: let the contract's workers save their tasks first. The seller refuses with `Unavailable`, and sends
        /// its own RELEASE when they are done.
        VACATE: () = 1, FLAG;
    }
    order: Order, "an order" {
        /// The time without contact (*away*) that the buyer wants, in milliseconds, 8 bytes.
        AWAY: Span = 1, MILLIS;
        /// Only read by the buyer: the key of the order whose channel key this one uses again, 16 bytes.
        CHANNEL: Key = 2, encoded();
        /// Only read by the buyer: the term of each renewal, if it differs from the order's, in milliseconds, 8 bytes.
        RENEWAL: Span = 3, MILLIS;
        /// Empty: the buyer orders for itself, not as a relay.
        OWN: () = 4, FLAG;
        /// From a relay, empty: the buyer wants to reuse the data kept from an earlier order.
        RETURNS: () = 5, FLAG;
        /// From a supernode to a member of its domain: the partner that has ordered, its zone, its limit of storage there in bytes,
        /// and whether the zone is lent to it.
        SHARE: (DomainKey, ZoneId, u64, bool) = 6, encoded();
    }
    hold: Reserved, "a hold" {
        /// The time without contact that the seller will grant, in milliseconds, 8 bytes.
        AWAY: Span = 1, MILLIS;
        /// How long after signing the seller won't cancel it for another order, in milliseconds, 8 bytes.
        FIRM: Span = 2, MILLIS;
    }
    contract: Contract, "a contract" {
        /// The time without contact that the seller grants, in milliseconds, 8 bytes.
        AWAY: Span = 1, MILLIS;
        /// How long after signing the seller won't cancel it for another order, in milliseconds, 8 bytes.
        FIRM: Span = 2, MILLIS;
    }
    fabric_request: FabricRequestMessage, "a request in a channel" {
        /// In Deploy, Undeploy, Status and Returned: the message's version, used to detect outdated messages. It
        /// consists of a 4-byte run number and an 8-byte counter.
        VERSION: Epoch = 1, EPOCH;
        /// In Status: the cause of a failure or a restart, encoded as its number in `rear-proto/src/cause.rs`, and an
        /// exit code.
        CAUSE: Cause = 2, encoded();
        /// In Undeploy, empty: the workload's data stays, for a later order with the same channel key.
        KEEP_DATA: () = 5, FLAG;
        /// In ResourceRequest: the id of the consumer's cluster, as plain UTF-8. It asks to use Liqo for the contract.
        LIQO: String = 6, TEXT;
        /// In Deploy: the accounts of the workload. A seller sends the account of a contract on port 0 of the service.
        ACCOUNTS: Vec<u8> = 16..=27, BYTES;
        /// In Undeploy, empty, sent with extension 5: the owner has not deleted the workload. Its stopped containers
        /// stay, and its data may become overdue instead of expiring.
        WANTED: () = 28, FLAG;
        /// In Deploy, one byte of flags. 1: an image's `VOLUME` is persistent, and an unchanged container keeps its own files. 2: run
        /// again after a stop by the provider, even with `restart: never`. 4: don't start without the volumes of an earlier run.
        /// 8: look for newer images, even if stopped containers are there. 16: allow `sudo` in new containers.
        DATA_FLAGS: u8 = 29, encoded();
        /// In Deploy: the bytes that the workload may write beyond its reserved storage, 8 bytes, big-endian.
        ALLOWANCE: u64 = 30, U64_BIG_ENDIAN;
        /// In Status: 0 if the workload's persistent volumes exist, 1 if an expected one is missing.
        VOLUMES: VolumeState = 31, encoded();
    }
    deployed: FabricResponseMessage, "`Deployed`" {
        /// The message's version, as in a request.
        VERSION: Epoch = 1, EPOCH;
        /// The cause of a failure or a restart, as in Status.
        CAUSE: Cause = 2, encoded();
        /// The state of the workload's persistent volumes, as in Status.
        VOLUMES: VolumeState = 3, encoded();
    }
    resource_offer: FabricResponseMessage, "`ResourceOffer`" {
        /// The message's version, as in a request.
        VERSION: Epoch = 1, EPOCH;
        /// Empty: the provider remembers ended workloads across restarts, so it never starts one with `restart: never` twice.
        REMEMBERS_ENDS: () = 2, FLAG;
        /// Empty: the provider knows the field `stdin` of containers. Consumers omit the field for other providers.
        KNOWS_STDIN: () = 3, FLAG;
        /// Empty: the provider gives workloads their accounts at offered services. Consumers only deploy workloads that
        /// need accounts to these providers.
        GIVES_ACCOUNTS: () = 4, FLAG;
        /// How long the provider keeps data after the contract, in milliseconds (8 bytes), and 1 if it has data from before (1 byte).
        DATA: (Span, bool) = 5, MILLIS_AND_BOOL;
        /// The answer about Liqo: 0 and the id of the provider's cluster; or 1 (not peered), 2 (a relay lies between), 3 (the
        /// contract has another cluster), 4 (another failure). Without it, the provider doesn't use Liqo.
        LIQO: Vec<u8> = 6, BYTES;
        /// Empty, sent with extension 5: after that time, data that its owner has not deleted becomes overdue instead
        /// of expiring.
        OVERDUE: () = 7, FLAG;
        /// The longest grace period that the provider grants, in milliseconds, 8 bytes. Its presence also shows that the provider
        /// knows extensions 28 to 31 of requests.
        LONGEST_GRACE: Span = 8, MILLIS;
    }
    opening: TunnelOpening, "a tunnel's `Opening`" {
        /// The sender's run number, 4 bytes. When it changes, the other end closes its streams to the earlier run.
        RUN: u32 = 1, U32_LITTLE_ENDIAN;
        /// Empty: the initiator keeps the stream after the response to a request.
        KEEPS: () = 2, FLAG;
        /// An id for the initiator's hop (its connection to the next node), 16 bytes, derived from `hop of a stream 1`,
        /// the contract's id, and both parties' ids in ascending order.
        HOP: Key = 3, encoded();
    }
    answer: TunnelAnswer, "a tunnel's `Answer`" {
        /// The sender's run number, as in `Opening`.
        RUN: u32 = 1, U32_LITTLE_ENDIAN;
        /// Empty: the responder is on the same hop as the initiator, so there is no relay between them.
        SAME_HOP: () = 3, FLAG;
    }
    services: TunnelServices, "a list of services" {
        /// For each service name: its UDP ports and, if it opens all TCP ports, its address and replicas.
        MORE_PORTS: Vec<u8> = 3, BYTES;
    }
}
