//! The inputs and effects of the manager.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, FlavourId, Key, NodeId, OutgoingRequestId, Span, Ticket};
use rear_proto::{
    Refusal, Request, Response, Row,
    library::{Blob, Change, ItemName, Position, RevisionName},
    membership::{Credentials, Role},
    message::DeleteFolder,
};

use crate::{
    criteria::Criteria,
    folders::identity::{Borrower, Folder, Held, Lodger},
    shares::Survey,
    subscription::{Subscription, SubscriptionId},
};

/// The time of the present input, and its effects so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// An input.
#[derive(Debug, Clone)]
pub enum Input {
    /// A command of the operator, or a report of the daemon.
    Command {
        /// Where to send the response.
        ticket: Ticket,
        command: Command,
        /// This node's proof of membership.
        credentials: Option<Box<Credentials>>,
    },
    /// A command or a report about mounted folders.
    FolderCommand { ticket: Ticket, command: FolderCommand },
    /// A neighbour's request, which Federation has authorised.
    DeleteFolder {
        ticket: Ticket,
        from: NodeId,
        /// This node's role.
        role: Role,
        request: DeleteFolder,
    },
    /// The response to an [`Effect::SendRequest`], or the failure to get one.
    PeerResponse { request_id: OutgoingRequestId, answer: Result<Box<Response>, Refusal> },
    /// The connected members of this domain, and the connected supernodes of its partners.
    Neighbours { round: RoundId, neighbours: BTreeSet<NodeId> },
}

/// A command.
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Store a draft, in place of an earlier draft of this name.
    Store {
        item: ItemName,
        revision: RevisionName,
        /// The blobs, which are stored already. The first one is the manifest.
        blobs: Vec<Blob>,
    },
    /// Sign a draft. It never changes again.
    Release {
        item: ItemName,
        revision: RevisionName,
        /// The licence, as an SPDX expression.
        licence: String,
        /// A text for people.
        description: String,
    },
    /// Tell subscribers that new workloads should not use a revision.
    Withdraw { item: ItemName, revision: RevisionName, reason: String },
    /// Remove a revision.
    Remove { item: ItemName, revision: RevisionName },
    /// Drop a user's cached folders and images until a blob fits into the user's share. Drops none if it can't fit.
    MakeRoom {
        blob: Held,
        survey: Box<Survey>,
        /// Whether the library as a whole is too full for the blob, so that at least one has to go.
        lacks_space: bool,
    },
    /// Let a partner copy an item.
    Share {
        item: ItemName,
        partner: DomainKey,
        /// Whether the partner may pass it on.
        may_pass_on: bool,
    },
    /// End this right. Copies stay with the partner.
    Unshare { item: ItemName, partner: DomainKey },
    /// Follow the items of a partner.
    Subscribe {
        partner: DomainKey,
        /// Selects items by name.
        pattern: String,
        /// Selects among their revisions.
        criteria: Box<Criteria>,
        /// The time between two requests.
        every: Span,
        /// Whether to copy files at once.
        copies_files: bool,
        /// How many revisions of an item to keep.
        keep: u32,
    },
    /// End a subscription. Copies stay.
    Unsubscribe(SubscriptionId),
    /// Ask the partner now.
    Ask(SubscriptionId),
    /// The partner has answered.
    Learn {
        subscription: SubscriptionId,
        /// The partner's name in this domain, with which the names of its items begin here.
        name: String,
        changes: Vec<Change>,
        /// The position for the next request.
        next: Position,
    },
    /// The partner has a registry, whose items nobody has signed. Their copies are drafts.
    Find {
        subscription: SubscriptionId,
        /// The partner's name in this domain.
        name: String,
        /// The latest revisions of each item, with their blobs. The first blob is the manifest.
        items: BTreeMap<ItemName, BTreeMap<RevisionName, Vec<Blob>>>,
    },
    /// The daemon has carried out an [`Effect::AskPartner`].
    Finish {
        subscription: SubscriptionId,
        /// Why the partner has not answered, or a file was not copied.
        failure: Option<String>,
    },
}

/// An effect.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Responds to a command, with the number of a new subscription.
    Respond {
        /// The ticket of the command.
        ticket: Ticket,
        /// The response.
        result: Result<Option<SubscriptionId>, Refusal>,
    },
    /// Asks the partner of a subscription for its changes, and copies their files. [`Command::Finish`] must follow.
    AskPartner(SubscriptionId, Box<Subscription>),
    /// Asks for this node's neighbours. [`Input::Neighbours`] must follow.
    FindNeighbours(RoundId),
    /// Sends a request to a connected node.
    SendRequest { request_id: OutgoingRequestId, to: NodeId, request: Box<Request>, deadline: Span },
    /// Responds to another node's request.
    Reply { ticket: Ticket, answer: Box<Response> },
    /// Removes the files of the [removable](crate::Folders::removable) folders. [`FolderCommand::FinishRemoval`] must follow.
    RemoveFolders(OutgoingRequestId),
    /// Stores or deletes a row.
    Keep(Row),
    /// Notifies watchers that the revision with this manifest is new, or has another state.
    Changed {
        /// The digest.
        manifest: Digest,
    },
}

/// A command of the operator about folders, or a report of the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FolderCommand {
    /// A folder's files are here, and were just used. It replaces the owner's earlier version.
    Keep { folder: Folder, borrower: Option<Borrower>, bytes: u64 },
    /// The provider of an offer gets a folder. The random `secret` deletes its copies, unless it has such a secret already.
    Send { folder: Folder, offer: FlavourId, bytes: u64, secret: Digest },
    /// Users have sent these blobs, or are sending them.
    Hold(Vec<Held>),
    /// These blobs are gone, or their users no longer need them.
    Release(Vec<Held>),
    /// The space of this [idle](crate::Folders::idle) folder is needed.
    Evict(Key),
    /// Delete the folders of these owners from this machine, and this node's own from its providers too.
    Delete(Vec<(Folder, Option<Lodger>)>),
    /// Make an attempt at the deletions of these folders now, and respond when it has ended.
    AskProviders(Vec<Folder>),
    /// The files of these [removable](crate::Folders::removable) folders are gone.
    Removed(Vec<Key>),
    /// The daemon has carried out an [`Effect::RemoveFolders`].
    FinishRemoval(OutgoingRequestId),
}

/// The number of a round: one node's part in one attempt at a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundId(pub(crate) u64);
