//! What each user of this node has in its library.
//!
//! Blobs are stored once, whoever sends them, and their digests are no secret. So a user only gets at a blob after sending all of it,
//! and it counts towards the share of each user who has done that.

use kernel::{Digest, Key};
use rear_proto::{
    Refusal,
    library::{ItemName, Reference},
    user::UserName,
};

use super::{Folder, Folders, Held};
use crate::messages::Context;

/// The hexadecimal digits that stand for a user in the name of a folder.
const TAG_DIGITS: usize = 12;

fn key(user: UserName, digest: Digest) -> Key {
    Key::derive("held blob", &[user.as_str().as_bytes(), &digest.0])
}

impl Folders {
    /// Returns the blobs of all users.
    pub fn held(&self) -> impl Iterator<Item = &Held> {
        self.held.all.values()
    }

    /// Returns whether a user has sent all of a blob.
    pub fn holds(&self, user: UserName, digest: Digest) -> bool {
        self.held.all.get(&key(user, digest)).is_some_and(|held| held.is_complete)
    }

    /// Returns the item of a local folder. That of a user has a tag before its name, so that the folders of different users never
    /// replace each other, here or at providers.
    ///
    /// # Errors
    /// If the name is invalid.
    pub fn item_for(&self, user: Option<UserName>, name: &str) -> Result<ItemName, Refusal> {
        let plain = Reference::of_local_folder(name)?.item;
        let Some(user) = user else { return Ok(plain) };
        let prefix = plain.as_ref().strip_suffix(name).unwrap_or_default();
        format!("{prefix}{}/{name}", self.tag(user)).parse()
    }

    /// Returns the name that a user has given to a folder; `None` if it isn't a local folder of that user.
    pub fn name_for<'a>(&self, user: UserName, item: &'a ItemName) -> Option<&'a str> {
        item.local_folder()?.strip_prefix(&self.tag(user))?.strip_prefix('/')
    }

    /// Returns `NAME@USER` for the folder of a user who still has its files here.
    pub fn full_name(&self, folder: &Folder) -> Option<String> {
        let mut senders = self.held().filter(|held| held.digest == folder.manifest).map(|held| held.user);
        senders.find_map(|user| Some(format!("{}@{user}", self.name_for(user, &folder.item)?)))
    }

    /// Returns the secret that makes the stored form of a local folder differ from that of any other.
    pub fn salt(&self, item: &ItemName) -> Digest {
        Digest(self.held.signer.derive("salt of a folder", &[item.as_ref().as_bytes()]))
    }

    /// Providers see the tag, and can't tell the user's name from it.
    fn tag(&self, user: UserName) -> String {
        let mut tag = Digest(self.held.signer.derive("folders of a user", &[user.as_str().as_bytes()])).to_string();
        tag.truncate(TAG_DIGITS);
        tag
    }

    pub(super) fn hold(&mut self, cx: &mut Context<'_>, blobs: Vec<Held>) {
        for held in blobs {
            self.held.put(cx, key(held.user, held.digest), held);
        }
    }

    pub(crate) fn release(&mut self, cx: &mut Context<'_>, blobs: Vec<Held>) {
        for held in blobs {
            let key = key(held.user, held.digest);
            // An upload may have ended since.
            if self.held.all.get(&key) == Some(&held) {
                self.held.remove(cx, key);
            }
        }
    }
}
