//! Libraries: operators publish revisions for their partners, whose subscriptions ask for them. Blobs are not simulated.

use agent::Command;
use kernel::{Digest, OutgoingRequestId, Span};
use library::{FolderCommand, Subscription, SubscriptionId};
use rear_proto::library::{Blob, LibraryAnswer};

use super::World;
use crate::plan::NodeNo;

/// The interval of subscriptions, and the number of revisions that they keep: all of a run.
const EVERY: Span = Span::secs(20);
const KEEP: u32 = 1000;

impl World {
    /// Releases a revision and shares it with all partners; those without a subscription make one.
    pub(super) fn publish(&mut self, node: NodeNo, drawn: u64) {
        let (Ok(item), Ok(revision)) = ("model".parse(), format!("{drawn:x}").parse()) else { return };
        let blobs = vec![Blob { digest: Digest::of(&drawn.to_le_bytes()), size: 8 }];
        let licence = "MIT".to_owned();
        let description = String::new();
        let store = library::Command::Store { item: Clone::clone(&item), revision: Clone::clone(&revision), blobs };
        self.change_library(node, store);
        self.change_library(node, library::Command::Release { item: item.clone(), revision, licence, description });
        let own = self.domain(node);
        let publisher = self.domain_key(node);
        let pairs = self.plan.partners.iter().filter(|(one, other)| *one == own || *other == own);
        let partners: Vec<_> = pairs.filter_map(|(one, other)| self.issuer(one + other - own)).collect();
        for subscriber in partners {
            let partner = self.domain_key(subscriber);
            self.change_library(node, library::Command::Share { item: item.clone(), partner, may_pass_on: false });
            let Some(managers) = self.managers(subscriber).filter(|_| !self.is_asleep(subscriber)) else { continue };
            if managers.library.subscriptions().all(|(_, known)| known.partner != publisher) {
                let partner = publisher;
                let pattern = "*".to_owned();
                let criteria = Box::default();
                let every = EVERY;
                let keep = KEEP;
                let subscribe =
                    library::Command::Subscribe { partner, pattern, criteria, every, copies_files: false, keep };
                self.change_library(subscriber, subscribe);
            }
        }
    }

    /// Asks the partner of a subscription for its changes, as the daemon does.
    pub(super) fn ask_library(&mut self, node: NodeNo, subscription: SubscriptionId, asked: &Subscription) {
        let publisher = (0..self.count()).find(|other| self.domain_key(*other) == asked.partner);
        let publisher = publisher.filter(|publisher| self.are_in_touch(node, *publisher));
        let answer = publisher.and_then(|publisher| {
            let answer =
                self.managers(publisher)?.library.changes(&self.domain_key(node), asked.position, &asked.pattern);
            Some((self.plan.domain_of(publisher).to_owned(), answer))
        });
        let failure = match answer {
            Some((name, LibraryAnswer::Changes { changes, next, .. })) => {
                self.change_library(node, library::Command::Learn { subscription, name, changes, next });
                None
            }
            _ => Some("no supernode of the partner is connected".to_owned()),
        };
        self.change_library(node, library::Command::Finish { subscription, failure });
    }

    /// Removes the deleted folders, as the daemon does. No simulated workload mounts one.
    pub(super) fn remove_folders(&mut self, node: NodeNo, removal: OutgoingRequestId) {
        let Some(managers) = self.managers(node) else { return };
        let keys = managers.library.folders().removable(std::iter::empty()).into_iter().map(|(key, _)| key).collect();
        self.command(node, Command::Folders(FolderCommand::Removed(keys)), None);
        self.command(node, Command::Folders(FolderCommand::FinishRemoval(removal)), None);
    }

    fn change_library(&mut self, node: NodeNo, command: library::Command) {
        self.command(node, Command::Library(command), None);
    }
}
