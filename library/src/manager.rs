//! The manager: carries out commands, and stores their results.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Digest, DomainKey, Time, Wake};
use rear_proto::{
    Code, RecordError, Refusal, Response, Signed, Signer, Table,
    library::{Blob, Change, ItemName, Position, Release, RevisionName},
    membership::Credentials,
    user::UserName,
};

use crate::{
    catalogue::{Item, Revision, Share, State},
    folders::{Folders, Held},
    follow::Subscriptions,
    messages::{Command, Context, Effect, Input},
    record::{self, Stored},
    shares::{Cached, Survey, UserShare, cached_by},
    subscription::{Subscription, SubscriptionId},
};

/// The most items, and revisions of an item.
const MAX_ITEMS: usize = 4096;
const MAX_REVISIONS: usize = 1024;

/// The library of a node.
#[derive(Debug)]
pub struct Manager {
    signer: Signer,
    domain: DomainKey,
    items: BTreeMap<ItemName, Item>,
    subscriptions: Subscriptions,
    folders: Folders,
    /// The number of the latest change.
    latest: u64,
    /// The number of this run of the node.
    run: u32,
}

impl Manager {
    /// Creates an empty library. `signer` has the node's key.
    pub fn new(signer: Signer, domain: DomainKey) -> Self {
        let folders = Folders::new(&signer);
        let subscriptions = Subscriptions::default();
        Self { signer, domain, items: BTreeMap::new(), subscriptions, folders, latest: 0, run: 0 }
    }

    /// Returns the items by name.
    pub fn items(&self) -> impl Iterator<Item = (&ItemName, &Item)> {
        self.items.iter().filter(|(_, item)| item.revisions.values().any(Revision::exists) || !item.shares.is_empty())
    }

    /// Returns an item.
    pub fn item(&self, name: &ItemName) -> Option<&Item> {
        self.items.get(name)
    }

    /// Returns a revision that exists.
    pub fn revision(&self, item: &ItemName, name: &RevisionName) -> Option<&Revision> {
        self.items.get(item)?.revisions.get(name).filter(|revision| revision.exists())
    }

    /// Returns the subscriptions by number.
    pub fn subscriptions(&self) -> impl Iterator<Item = (SubscriptionId, &Subscription)> {
        self.subscriptions.iter()
    }

    /// Returns the mounted folders that this node and its providers keep.
    pub const fn folders(&self) -> &Folders {
        &self.folders
    }

    /// Returns a user's cached folders and images with their manifests, in the order in which they give way.
    pub fn cached_by(&self, user: UserName) -> Vec<(Cached, Digest)> {
        cached_by(&self.folders, &self.items, user)
    }

    /// Returns a user's share, apart from the blobs that the user is `sending`.
    pub fn share_of(&self, user: UserName, survey: &Survey, sending: &BTreeSet<Digest>) -> UserShare {
        UserShare::new(&self.folders, self.cached_by(user), user, survey, sending)
    }

    /// Returns the blobs that revisions need.
    pub fn blobs(&self) -> impl Iterator<Item = Digest> {
        let revisions =
            self.items.values().flat_map(|item| item.revisions.values()).filter(|revision| revision.exists());
        revisions.flat_map(|revision| revision.blobs.iter().map(|blob| blob.digest))
    }

    /// Checks that a draft of this name can be stored.
    ///
    /// # Errors
    /// If the revision was released, or the library has too many.
    pub fn may_store(&self, item: &ItemName, revision: &RevisionName) -> Result<(), Refusal> {
        self.may_create(item, revision)?;
        // Also after its removal: partners may have copies.
        let known = self.items.get(item).and_then(|item| item.revisions.get(revision));
        if known.is_some_and(|known| known.state != State::Draft) {
            let text = format!("{item}:{revision} was released and can no longer be changed: publish another revision");
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }

    pub(crate) const fn run(&self) -> u32 {
        self.run
    }

    /// Restores a row.
    ///
    /// # Errors
    /// If it can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Starts {
            return self.folders.restore(key, value);
        }
        match record::read(key, value)? {
            Stored::Revision(item, name, revision) => {
                self.latest = self.latest.max(revision.change);
                self.items.entry(item).or_default().revisions.insert(name, revision);
            }
            Stored::Share(item, partner, share) => {
                self.latest = self.latest.max(share.change);
                self.items.entry(item).or_default().shares.insert(partner, share);
            }
            Stored::Subscription(id, subscription) => self.subscriptions.restore(id, subscription),
        }
        Ok(())
    }

    /// Starts the manager; `starts` is the number of this run.
    pub fn start(&mut self, now: Time, starts: u32) {
        self.run = starts;
        self.subscriptions.start(now);
        self.folders.start(now);
    }

    fn make_room(
        &mut self,
        cx: &mut Context<'_>,
        blob: Held,
        survey: &Survey,
        mut lacks_space: bool,
    ) -> Result<(), Refusal> {
        let sending = BTreeSet::from([blob.digest]);
        loop {
            let share = self.share_of(blob.user, survey, &sending);
            share.check(blob.bytes)?;
            let must_drop = lacks_space || blob.bytes.saturating_add(share.cached) > share.available();
            self.folders.release(cx, share.spare);
            match share.oldest.filter(|_| must_drop) {
                Some(Cached::Folder(key)) => self.folders.drop_files(cx, key),
                Some(Cached::Image(item, revision)) => {
                    self.carry_out(cx, Command::Remove { item, revision }, None)?;
                }
                None => return Ok(()),
            }
            lacks_space = false;
        }
    }

    fn carry_out(
        &mut self,
        cx: &mut Context<'_>,
        command: Command,
        credentials: Option<Box<Credentials>>,
    ) -> Result<Option<SubscriptionId>, Refusal> {
        let now = cx.now;
        match command {
            Command::Store { item, revision, blobs } => {
                self.may_store(&item, &revision)?;
                let new = Revision { blobs, state: State::Draft, from: None, may_pass_on: true, change: 0 };
                self.put(cx, item, revision, new);
            }
            Command::Release { item, revision, licence, description } => {
                let known = self.existing(&item, &revision)?;
                if known.state != State::Draft {
                    return Err(Refusal::new(Code::Closed, format!("{item}:{revision} has already been released")));
                }
                let blobs = known.blobs.clone();
                let credentials = credentials.ok_or_else(|| Refusal::from(Code::NotAMember))?;
                let release = Release {
                    domain: self.domain,
                    by: self.signer.id(),
                    credentials: *credentials,
                    at: now,
                    item: item.clone(),
                    revision: revision.clone(),
                    blobs,
                    licence,
                    description,
                };
                rear_proto::Signable::validate(&release)?;
                let state = State::Released(Signed::new(release, &self.signer));
                self.change(cx, item, revision, state)?;
            }
            Command::Withdraw { item, revision, reason } => {
                let known = self.existing(&item, &revision)?;
                let release = known.release().cloned().ok_or_else(|| {
                    Refusal::new(Code::NotFound, format!("{item}:{revision} is a draft, so partners can't see it"))
                })?;
                self.change(cx, item, revision, State::Withdrawn { release, reason })?;
            }
            Command::Remove { item, revision } => {
                let known = self.existing(&item, &revision)?;
                let attachments = self.items.get(&item).map(|known| known.attachments(&revision)).unwrap_or_default();
                // The entry of a removed copy keeps subscriptions from copying it again.
                if known.state != State::Draft || known.from.is_some() {
                    self.change(cx, item.clone(), revision, State::Removed)?;
                } else if let Some(known) = self.items.get_mut(&item) {
                    // Partners must not learn that there was a draft.
                    known.revisions.remove(&revision);
                    cx.emit(Effect::Keep(record::no_revision(&item, &revision)));
                    if *known == Item::default() {
                        self.items.remove(&item);
                    }
                }
                for revision in attachments {
                    // Attachments can have attachments of their own, which may be gone already.
                    if self.existing(&item, &revision).is_ok() {
                        self.carry_out(cx, Command::Remove { item: item.clone(), revision }, None)?;
                    }
                }
            }
            Command::MakeRoom { blob, survey, lacks_space } => self.make_room(cx, blob, &survey, lacks_space)?,
            Command::Share { item, partner, may_pass_on } => self.share(cx, &item, partner, Some(may_pass_on))?,
            Command::Unshare { item, partner } => self.share(cx, &item, partner, None)?,
            Command::Subscribe { partner, pattern, criteria, every, copies_files, keep } => {
                criteria.check()?;
                let position = Position::default();
                let asked = None;
                let failure = None;
                let criteria = *criteria;
                let new =
                    Subscription { partner, pattern, every, copies_files, keep, position, asked, failure, criteria };
                return self.subscriptions.add(cx, new).map(Some);
            }
            Command::Unsubscribe(id) => self.subscriptions.remove(cx, id)?,
            Command::Ask(id) => self.subscriptions.ask_now(now, id)?,
            Command::Learn { subscription, name, changes, next } => {
                let Subscription { partner, keep, .. } = *self.subscriptions.answered(cx, subscription, Some(next))?;
                // The partner doesn't repeat them, so an invalid one must not hide the others.
                let mut result = Ok(());
                for change in changes {
                    result = result.and(self.learn(cx, partner, &name, keep, change));
                }
                result?;
            }
            Command::Find { subscription, name, items } => {
                let Subscription { partner, keep, .. } = *self.subscriptions.answered(cx, subscription, None)?;
                let mut result = Ok(());
                for (item, revisions) in items {
                    let found = copy_name(&name, &item).and_then(|item| self.find(cx, partner, keep, &item, revisions));
                    result = result.and(found);
                }
                result?;
            }
            Command::Finish { subscription, failure } => self.subscriptions.finish(cx, subscription, failure)?,
        }
        Ok(None)
    }

    /// Applies a change in the library of a partner to this domain's copies.
    fn learn(
        &mut self,
        cx: &mut Context<'_>,
        partner: DomainKey,
        name: &str,
        keep: u32,
        change: Change,
    ) -> Result<(), Refusal> {
        match change {
            Change::Released { item, release, may_pass_on } => {
                let item = copy_name(name, &item)?;
                let (opened, _) =
                    Release::verify(&release).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
                let revision = opened.revision.clone();
                let blobs = opened.blobs.clone();
                self.may_create(&item, &revision)?;
                if let Some(known) = self.items.get(&item).and_then(|item| item.revisions.get(&revision)) {
                    // The sender can't replace a release by another one.
                    if known.release().is_some_and(|known| *known != release) {
                        let text = format!(
                            "the partner has changed {item}:{revision}, although released revisions must not change"
                        );
                        return Err(Refusal::new(Code::Malformed, text));
                    }
                    // A partner repeats all changes after its restart. Removed copies stay away.
                    if !known.exists() || known.may_pass_on == may_pass_on {
                        return Ok(());
                    }
                }
                let state = State::Released(release);
                let new = Revision { blobs, state, from: Some(partner), may_pass_on, change: 0 };
                self.put(cx, item.clone(), revision, new);
                self.remove_old(cx, item, keep);
            }
            Change::Withdrawn { item, revision, reason } => {
                let item = copy_name(name, &item)?;
                if let Some(release) = self.revision(&item, &revision).and_then(Revision::release).cloned() {
                    self.change(cx, item, revision, State::Withdrawn { release, reason })?;
                }
            }
            // Copies stay; there will be no more.
            Change::Gone { .. } => {}
        }
        Ok(())
    }

    /// Stores revisions of an item in a partner's registry, where tags can move. No partner gets them from here.
    fn find(
        &mut self,
        cx: &mut Context<'_>,
        partner: DomainKey,
        keep: u32,
        item: &ItemName,
        revisions: BTreeMap<RevisionName, Vec<Blob>>,
    ) -> Result<(), Refusal> {
        let is_copy = |known: &Revision| known.state == State::Draft && known.from == Some(partner);
        for (revision, blobs) in &revisions {
            self.may_create(item, revision)?;
            let known = self.items.get(item).and_then(|item| item.revisions.get(revision));
            // Removed copies stay away, and those that this domain has released never change.
            if known.is_none_or(|known| is_copy(known) && known.blobs != *blobs) {
                let state = State::Draft;
                let from = Some(partner);
                let new = Revision { blobs: blobs.clone(), state, from, may_pass_on: false, change: 0 };
                self.put(cx, item.clone(), revision.clone(), new);
            }
        }
        let Some(known) = self.items.get_mut(item) else { return Ok(()) };
        let copies = || known.revisions.iter().filter(|(_, revision)| is_copy(revision)).map(|(name, _)| name);
        let beyond = copies().count().saturating_sub(usize::try_from(keep.max(1)).unwrap_or(usize::MAX));
        let old: Vec<_> = copies().filter(|name| !revisions.contains_key(*name)).take(beyond).cloned().collect();
        for revision in old {
            known.revisions.remove(&revision);
            cx.emit(Effect::Keep(record::no_revision(item, &revision)));
        }
        Ok(())
    }

    /// Removes the oldest copies of an item beyond a number.
    fn remove_old(&mut self, cx: &mut Context<'_>, item: ItemName, keep: u32) {
        let revisions = self.items.get(&item).into_iter().flat_map(|item| &item.revisions);
        let at = |revision: &Revision| Some(revision.release()?.claimed()?.at);
        let mut copies: Vec<_> = revisions.filter_map(|(name, revision)| Some((at(revision)?, name.clone()))).collect();
        copies.sort();
        let old = copies.len().saturating_sub(usize::try_from(keep.max(1)).unwrap_or(usize::MAX));
        for (_, revision) in copies.drain(..old) {
            let _ = self.change(cx, item.clone(), revision, State::Removed);
        }
    }

    /// Gives a partner the right to copy an item, or ends it.
    fn share(
        &mut self,
        cx: &mut Context<'_>,
        name: &ItemName,
        partner: DomainKey,
        may_pass_on: Option<bool>,
    ) -> Result<(), Refusal> {
        let item = self.items.get_mut(name).filter(|item| item.revisions.values().any(Revision::exists));
        let item = item.ok_or_else(|| Refusal::new(Code::NotFound, format!("the library has no item {name}")))?;
        if may_pass_on.is_some() && item.revisions.values().all(|revision| !revision.may_pass_on) {
            let text = format!(
                "the domain that published {name} doesn't allow others to share it: partners can get \
                 it from that domain"
            );
            return Err(Refusal::new(Code::NotShared, text));
        }
        if may_pass_on.is_none() && item.share(&partner).is_none() {
            return Err(Refusal::new(Code::NotFound, format!("{name} is not shared with this partner")));
        }
        self.latest += 1;
        let share = Share {
            is_active: may_pass_on.is_some(),
            may_pass_on: may_pass_on.unwrap_or_default(),
            change: self.latest,
        };
        item.shares.insert(partner, share);
        cx.emit(Effect::Keep(record::share(name, &partner, &share)));
        // The partner sees changes by their numbers, so the revisions that it may see now need new ones.
        for (revision_name, revision) in item.revisions.iter_mut().filter(|(_, revision)| revision.release().is_some())
        {
            self.latest += 1;
            revision.change = self.latest;
            cx.emit(Effect::Keep(record::revision(name, revision_name, revision)));
        }
        Ok(())
    }

    /// Refuses a new revision beyond the limits.
    fn may_create(&self, item: &ItemName, revision: &RevisionName) -> Result<(), Refusal> {
        let known = self.items.get(item);
        if known.is_none() && self.items().count() >= MAX_ITEMS {
            return Err(Refusal::new(
                Code::Overloaded,
                format!("a library can have at most {MAX_ITEMS} items: remove one"),
            ));
        }
        if known.is_some_and(|item| item.revisions.len() >= MAX_REVISIONS && !item.revisions.contains_key(revision)) {
            let text =
                format!("an item can have at most {MAX_REVISIONS} revisions: publish new revisions under another name");
            return Err(Refusal::new(Code::Overloaded, text));
        }
        Ok(())
    }

    fn existing(&self, item: &ItemName, revision: &RevisionName) -> Result<&Revision, Refusal> {
        let missing = || Refusal::new(Code::NotFound, format!("the library has no revision {item}:{revision}"));
        self.revision(item, revision).ok_or_else(missing)
    }

    /// Stores a revision with a new state.
    fn change(
        &mut self,
        cx: &mut Context<'_>,
        item: ItemName,
        revision: RevisionName,
        state: State,
    ) -> Result<(), Refusal> {
        let mut new = self.existing(&item, &revision)?.clone();
        if state == State::Removed {
            new.blobs.clear();
        }
        new.state = state;
        self.put(cx, item, revision, new);
        Ok(())
    }

    /// Stores a revision as the latest change.
    fn put(&mut self, cx: &mut Context<'_>, item: ItemName, name: RevisionName, mut revision: Revision) {
        self.latest += 1;
        revision.change = self.latest;
        cx.emit(Effect::Keep(record::revision(&item, &name, &revision)));
        let manifest = revision.manifest();
        let earlier = self.items.entry(item).or_default().revisions.insert(name, revision);
        // A removed revision has no blobs any more.
        let manifest = manifest.or_else(|| earlier?.manifest());
        cx.emit_all(manifest.map(|manifest| Effect::Changed { manifest }));
    }
}

/// Returns the name of a partner's item in this domain.
fn copy_name(partner: &str, item: &ItemName) -> Result<ItemName, Refusal> {
    format!("{partner}/{item}").parse()
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match input {
            Input::Command { ticket, command, credentials } => {
                let result = self.carry_out(cx, command, credentials);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::FolderCommand { ticket, command } => self.folders.carry_out(cx, ticket, command),
            Input::DeleteFolder { ticket, from, role, request } => {
                self.folders.handle_deletion(cx, ticket, from, role, request);
            }
            Input::PeerResponse { request_id, answer } => {
                let receipts = match answer.map(|answer| *answer) {
                    Ok(Response::Deleted(receipts)) => receipts,
                    Ok(_) | Err(_) => Vec::new(),
                };
                self.folders.take_receipts(cx, request_id, receipts);
            }
            Input::Neighbours { round, neighbours } => self.folders.take_neighbours(cx, round, neighbours),
        }
    }

    fn next_wake(&self) -> Option<Wake> {
        self.subscriptions.next_wake().into_iter().chain(self.folders.next_wake()).min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        self.subscriptions.ask_due(&mut Context::new(now, out));
        self.folders.retry_due(&mut Context::new(now, out));
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        self.subscriptions.follow_clock(&mut Context::new(set.after, out), set);
        self.folders.follow_clock(&mut Context::new(set.after, out), set);
    }
}
