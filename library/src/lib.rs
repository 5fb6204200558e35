//! The library manager: items with their revisions, the partners that may copy them, and subscriptions to the libraries of partners.
//!
//! ```text
//!  publish ──► Draft ── release (signed) ──► Released ── withdraw ──► Withdrawn
//!                                               │
//!                          share with a partner ▼
//!                                            CHANGES ──► a subscription of the partner ──► copies, named PARTNER/ITEM
//! ```
//! It stores no bytes of blobs: those are files of the daemon. The daemon also reads the changes for a partner here, and asks a
//! partner for its changes when the manager tells it to. The manager's only request to other nodes is DELETE_FOLDER.
//!
//! It has no part in buying capacity: the crate `discovery` handles LIST_FLAVOURS, and `contract` handles RESERVE_FLAVOUR.
//!
//! | file | contents |
//! |---|---|
//! | `catalogue.rs` | items, revisions and shares |
//! | `changes.rs` | the changes that a partner may see |
//! | `subscription.rs`, `follow.rs` | subscriptions to partners, and when to ask them |
//! | `criteria.rs` | the revisions that a subscription selects |
//! | `folders.rs` | the mounted folders that this node and its providers keep, and their deletion |
//! | `shares.rs` | what each user of this node may store, and which of the user's files give way |
//! | `manager.rs`, `messages.rs` | commands, and the rows that they change |

mod catalogue;
mod changes;
mod criteria;
mod folders;
mod follow;
mod manager;
pub mod messages;
mod record;
mod shares;
mod subscription;
#[cfg(test)]
mod tests;

pub use catalogue::{COMMIT_DIGITS, Item, NEWEST, Revision, Share, State, subject};
pub use criteria::{Criteria, Kind, selects};
pub use folders::{ATTEMPT_TIMEOUT, Borrower, Deletion, Folder, Folders, Held, Kept, Lodger, Sent};
pub use manager::Manager;
pub use messages::{Command, Effect, FolderCommand, Input, RoundId};
pub use shares::{Cached, Survey, UserShare, for_one, kept_part};
pub use subscription::{DEFAULT_INTERVAL, Subscription, SubscriptionId};
