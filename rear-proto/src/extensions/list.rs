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
    lending::NoticeCause,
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
        /// Sent once per connection between members of a domain. Lists up to 32 known members, each with its
        /// certificate and addresses.
        KNOWN_MEMBERS: Vec<(Signed<Certificate>, Vec<String>)> = 1, encoded();
        /// The sender's run number, 4 bytes, big-endian. If it has changed, the sender may have forgotten earlier messages.
        RUN: u32 = 2, U32_BIG_ENDIAN;
        /// One byte, sent between partners' supernodes. It is 1 if the receiver's domain may use the offers shown to
        /// it, 0 if it may not, and 2 if it is no longer a partner.
        GRANTS_ACCESS: u8 = 4, encoded();
        /// An empty flag, set if the previous HELLO got no response, so the sender is missing the member list from that
        /// response.
        UNANSWERED: () = 5, FLAG;
        /// The number of the last STATEMENT received, encoded as an option. Sent by the supernode that manages the
        /// partnership.
        LAST_RECEIVED: Option<Epoch> = 6, encoded();
        /// Sent with extension 2: the number of this HELLO in the sender's run, 8 bytes, big-endian. If a HELLO arrives
        /// after a later one, the receiver ignores its addresses, and all its extensions except 1 and 5.
        NUMBER: u64 = 7, U64_BIG_ENDIAN;
        /// The sender's name, as plain UTF-8. Only sent within a domain.
        NAME: String = 8, TEXT;
        /// The names of the members listed in extension 1, in the same order. An unnamed member has an empty string.
        KNOWN_NAMES: Vec<String> = 9, encoded();
        /// The sender's addresses that may be given to other domains. Only sent within a domain.
        OUTER_ADDRESSES: Vec<String> = 10, encoded();
    }
    joined: Joined, "`Joined`" {
        /// The domain's secret (32 bytes). Only sent to supernodes.
        SECRET: [u8; 32] = 1, encoded();
    }
    accept: Accept, "ACCEPT" {
        /// A message for the other operator, as up to 512 bytes of plain UTF-8. Sent when a domain requests a
        /// partnership without a secret.
        MESSAGE: String = 1, LOSSY_TEXT;
    }
    statement: Statement, "STATEMENT" {
        /// An empty flag, set if the receiver may introduce the sender to its other partners.
        MAY_BE_NAMED: () = 1, FLAG;
        /// The sender's partners that allow introductions, as many as fit. Each entry holds a domain and one of its
        /// supernodes, with that supernode's addresses.
        NAMED: Vec<(Domain, Party)> = 2, encoded();
        /// An HTTP partner's description of itself, for as long as the description is incomplete. Only appears in that
        /// partner's stored statement.
        DESCRIPTION: Description = 3, encoded();
        /// The quota per zone, if the sender shares all of its current and future zones.
        SHARES_ALL: Quota = 4, encoded();
        /// The zones that are shared with the receiver through a federation, and that it should register. Each zone
        /// maps to 1 if it is also shared with the receiver directly, and to 0 otherwise.
        FOR_FEDERATIONS: Vec<u8> = 5, BYTES;
        /// The zones that the sender has registered before, out of those that the receiver listed in extension 5 of its
        /// own statement.
        REGISTERED_FOR_FEDERATIONS: BTreeSet<ZoneId> = 6, encoded();
        /// Present if the sender automatically registers every zone that the receiver shares. Lists the zones that the
        /// sender has registered before.
        FOLLOWS: BTreeSet<ZoneId> = 7, encoded();
        /// The address, fingerprint, id and certificates of an HTTP partner. Only appears inside KEEPING, in this
        /// domain's statement for that partner.
        HTTP_PARTNER: Vec<u8> = 100..=103, BYTES;
    }
    keeping: ManagedState, "KEEPING" {
        /// A map from partner domains to their names as their operators wrote them. It only includes names that differ
        /// from the local names, and only as many as fit.
        WRITTEN_NAMES: BTreeMap<DomainKey, String> = 1, encoded();
        /// The zones that are shared with federations, as a map from (zone, federation) to the resource limit.
        FEDERATION_SHARES: BTreeMap<(ZoneId, FederationId), Resources> = 2, encoded();
    }
    minutes: GovernanceSync, "MINUTES" {
        /// An empty flag, set if the domain that proposed the federation has deleted it.
        DELETED: () = 1, FLAG;
        /// An empty flag, set if the sender can read messages about federation networks. Nodes without this flag would
        /// refuse the whole MINUTES, so they aren't sent such messages, and no other proposal depends on such a
        /// message.
        KNOWS_NETWORKS: () = 2, FLAG;
    }
    list_flavours: List, "LIST_FLAVOURS" {
        /// The id of the only flavour that the receiver should return (16 bytes). A malformed id matches no flavour.
        ONLY: FlavourId = 1, encoded();
        /// The origin or id of the offer where the sender's data is stored (16 bytes). The receiver returns this offer
        /// first, even if it doesn't match the query. If the sender may no longer see the offer, it gets a stub instead.
        WITH_DATA: FlavourId = 2, encoded();
        /// An empty flag. If there are fewer matches than the limit, the receiver adds offers that would match without their
        /// guests, or if they weren't closed to guests.
        BUSY: () = 3, FLAG;
    }
    reserve: Reserve, "RESERVE" {
        /// The time since the first attempt, in milliseconds (8 bytes). Only sent in retries. This lets a relay that
        /// has restarted measure time from the first attempt, as the next node does.
        AGE: Span = 1, MILLIS;
    }
    purchase: PurchaseRequest, "PURCHASE" {
        /// The time since the first attempt, in milliseconds (8 bytes). Only sent in retries.
        AGE: Span = 1, MILLIS;
    }
    release: Release, "RELEASE" {
        /// An empty flag with which a relay asks the seller to let the contract's workers save their tasks first. The
        /// seller refuses with `Unavailable`, and sends its own RELEASE when the workers are done.
        VACATE: () = 1, FLAG;
        /// An empty flag, set if the key is the id of a standby order, which the buyer withdraws.
        WITHDRAW_STANDBY: () = 2, FLAG;
    }
    order: Order, "an order" {
        /// How long the buyer wants the contract to survive without contact (the *away* time), in milliseconds (8
        /// bytes).
        AWAY: Span = 1, MILLIS;
        /// The idempotency key of an earlier order whose channel key this order reuses (16 bytes). Only the buyer reads
        /// it.
        CHANNEL: Key = 2, encoded();
        /// The duration of each renewal in milliseconds (8 bytes), if it differs from the order's term. Only the buyer
        /// reads it.
        RENEWAL: Span = 3, MILLIS;
        /// An empty flag, set if the buyer orders for itself, not as a relay.
        OWN: () = 4, FLAG;
        /// An empty flag with which a relay says that the buyer wants to reuse the data kept from an earlier order.
        RETURNS: () = 5, FLAG;
        /// Sent by a supernode to a member of its domain. Gives the partner that placed the order, the zone, the
        /// partner's storage limit in that zone in bytes, and whether the zone is lent to the partner.
        SHARE: (DomainKey, ZoneId, u64, bool) = 6, encoded();
        /// An empty flag on a hold that only tests whether a contract could grow by this partition. The offer's minimum and steps
        /// don't apply, and the hold can't be purchased.
        PROBE: () = 7, FLAG;
        /// The id of a standby order (16 bytes), which is the same in each repeat. If the order doesn't fit, the provider may
        /// make room for it.
        STANDBY: Key = 8, encoded();
    }
    hold: Reserved, "a hold" {
        /// How long the seller will let the contract survive without contact, in milliseconds (8 bytes).
        AWAY: Span = 1, MILLIS;
        /// How long after signing the seller guarantees not to cancel the reservation in favour of another order, in
        /// milliseconds (8 bytes).
        FIRM: Span = 2, MILLIS;
        /// The notice that the contract will have, in milliseconds (8 bytes).
        NOTICE: Span = 3, MILLIS;
    }
    contract: Contract, "a contract" {
        /// How long the seller lets the contract survive without contact, in milliseconds (8 bytes).
        AWAY: Span = 1, MILLIS;
        /// How long after signing the seller guarantees not to cancel the reservation in favour of another order, in
        /// milliseconds (8 bytes).
        FIRM: Span = 2, MILLIS;
        /// The notice with which the seller may end the contract, in milliseconds (8 bytes). Without it, the contract is firm.
        NOTICE: Span = 3, MILLIS;
    }
    fabric_request: FabricRequestMessage, "a request in a channel" {
        /// In Deploy, Undeploy, Status and Returned: the message's version, used to detect outdated messages. It
        /// consists of a 4-byte run number and an 8-byte counter.
        VERSION: Epoch = 1, EPOCH;
        /// In Status: the cause of a failure or a restart, encoded as its number in `rear-proto/src/cause.rs`, and an
        /// exit code.
        CAUSE: Cause = 2, encoded();
        /// An empty flag in Undeploy that asks the provider to keep the workload's data for a later order with the same
        /// channel key.
        KEEP_DATA: () = 5, FLAG;
        /// In ResourceRequest: the id of the consumer's cluster, as plain UTF-8. It asks to use Liqo for the contract.
        LIQO: String = 6, TEXT;
        /// In Deploy: the workload's accounts for the services that it uses. The seller of a service sends each
        /// contract's account on port 0 of that service.
        ACCOUNTS: Vec<u8> = 16..=27, BYTES;
        /// An empty flag in Undeploy, sent with extension 5, which means that the owner has not deleted the workload.
        /// The provider keeps the stopped containers, and may mark the data as overdue instead of deleting it when it
        /// expires.
        WANTED: () = 28, FLAG;
        /// In Deploy, one byte of flags. 1: an image's `VOLUME` is persistent, and an unchanged container keeps its own files. 2: run
        /// again after a stop by the provider, even with `restart: never`. 4: don't start without the volumes of an earlier run.
        /// 8: look for newer images, even if stopped containers are there. 16: allow `sudo` in new containers.
        DATA_FLAGS: u8 = 29, encoded();
        /// In Deploy: the bytes that the workload may write beyond its reserved storage, 8 bytes, big-endian.
        ALLOWANCE: u64 = 30, U64_BIG_ENDIAN;
        /// In Status: 0 if the workload's persistent volumes exist, 1 if an expected one is missing.
        VOLUMES: VolumeState = 31, encoded();
        /// In Status: the key of each persistent volume with the bytes in it, as many as fit.
        VOLUME_USE: Vec<(String, u64)> = 32, encoded();
        /// In Status: warnings about the workload, as many as fit.
        WARNINGS: Vec<String> = 33, encoded();
        /// In Status, once the provider has given notice: the time left, and the cause, encoded as its number in
        /// `rear-proto/src/lending.rs`.
        NOTICE: (Span, NoticeCause) = 34, encoded();
    }
    deployed: FabricResponseMessage, "`Deployed`" {
        /// The message's version, as in a request.
        VERSION: Epoch = 1, EPOCH;
        /// The cause of a failure or a restart, as in Status.
        CAUSE: Cause = 2, encoded();
        /// The state of the workload's persistent volumes, as in Status.
        VOLUMES: VolumeState = 3, encoded();
        /// The bytes in each persistent volume, as in Status.
        VOLUME_USE: Vec<(String, u64)> = 32, encoded();
        /// Warnings about the workload, as in Status.
        WARNINGS: Vec<String> = 33, encoded();
    }
    resource_offer: FabricResponseMessage, "`ResourceOffer`" {
        /// The message's version, as in a request.
        VERSION: Epoch = 1, EPOCH;
        /// An empty flag, set if the provider remembers ended workloads across restarts, so it never starts one with
        /// `restart: never` twice.
        REMEMBERS_ENDS: () = 2, FLAG;
        /// An empty flag, set if the provider knows the field `stdin` of containers. Consumers omit the field for other
        /// providers.
        KNOWS_STDIN: () = 3, FLAG;
        /// An empty flag, set if the provider gives workloads their accounts for offered services. Consumers only
        /// deploy workloads that need accounts to these providers.
        GIVES_ACCOUNTS: () = 4, FLAG;
        /// How long the provider keeps data after the contract ends, in milliseconds (8 bytes). One more byte follows,
        /// which is 1 if the provider still has data from an earlier contract.
        DATA: (Span, bool) = 5, MILLIS_AND_BOOL;
        /// The answer to a request to use Liqo. Success is 0, followed by the id of the provider's cluster. Failure is
        /// 1 (the clusters aren't peered), 2 (there is a relay between them), 3 (the contract uses another cluster) or
        /// 4 (any other reason). If this extension is absent, the provider doesn't use Liqo.
        LIQO: Vec<u8> = 6, BYTES;
        /// An empty flag, sent with extension 5. When the retention period ends, the provider keeps any data that the
        /// owner has not deleted, and marks it as overdue.
        OVERDUE: () = 7, FLAG;
        /// The longest time that the provider gives a workload to shut down, in milliseconds (8 bytes). Its presence
        /// also shows that the provider knows extensions 28 to 31 of requests.
        LONGEST_GRACE: Span = 8, MILLIS;
        /// An empty flag, set if the provider knows streams to the volumes of a workload.
        SERVES_VOLUMES: () = 9, FLAG;
        /// The provider's notice, as in Status.
        NOTICE: (Span, NoticeCause) = 34, encoded();
    }
    opening: TunnelOpening, "a tunnel's `Opening`" {
        /// The sender's run number, 4 bytes. When it changes, the other end closes its streams to the earlier run.
        RUN: u32 = 1, U32_LITTLE_ENDIAN;
        /// An empty flag, set if the initiator keeps the stream open after the response to a request.
        KEEPS: () = 2, FLAG;
        /// An id for the initiator's hop (its connection to the next node), 16 bytes, derived from `hop of a stream 1`,
        /// the contract's id, and both parties' ids in ascending order.
        HOP: Key = 3, encoded();
    }
    answer: TunnelAnswer, "a tunnel's `Answer`" {
        /// The sender's run number, as in `Opening`.
        RUN: u32 = 1, U32_LITTLE_ENDIAN;
        /// An empty flag, set if the responder is on the same hop as the initiator, so there is no relay between them.
        SAME_HOP: () = 3, FLAG;
    }
    services: TunnelServices, "a list of services" {
        /// For each service name: its UDP ports and, if it opens all TCP ports, its address and replicas.
        MORE_PORTS: Vec<u8> = 3, BYTES;
    }
}
