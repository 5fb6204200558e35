//! The list of all extensions. An entry reads `NAME: type = number, format;`, and its comment is its row in the manual.
//!
//! Rows contain extensions, so an entry that they may hold keeps its number and its format.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FederationId, Resources, Span};

use super::{
    declaration::{extended, extensions},
    extended::Extended,
    extension::Extension,
    format::{BYTES, EPOCH, FLAG, LOSSY_TEXT, MILLIS, MILLIS_AND_BOOL, TEXT, U32_BIG_ENDIAN, U64_BIG_ENDIAN, encoded},
};
use crate::{
    burst::ContainerSet,
    cause::Cause,
    data::{StopOrder, VolumeState},
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::{Domain, Epoch, Party},
    lending::NoticeCause,
    membership::Certificate,
    message::{Accept, Accepted, GovernanceSync, Hello, Joined},
    operator::{Description, ManagedState, Quota, Statement, ZoneId},
    signed::Signed,
    wire::extensions::Extensions,
};

extended!(Hello, Joined, Accept, Statement, ManagedState, GovernanceSync);
extended!(Accepted);
extended!(FabricRequestMessage, FabricResponseMessage);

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
}
