//! The owners and permissions that submitted files have on their owner's machine. Neither a pod nor a packed folder has them all, so
//! they arrive in a file of their own.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Owner;

/// The name of that file among the submitted ones.
pub const ACCESS_LIST: &str = ".tombolo-access";

/// The owner and the permissions of a file or a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub owner: Owner,
    pub mode: u32,
}

/// That of a whole mount. Most entries follow from its top folder, so the list only names the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessList {
    top: Access,
    exceptions: BTreeMap<String, Access>,
}

impl Default for Access {
    fn default() -> Self {
        Self { owner: Owner::default(), mode: 0o755 }
    }
}

impl AccessList {
    pub const fn new(top: Access) -> Self {
        Self { top, exceptions: BTreeMap::new() }
    }

    pub fn add_folder(&mut self, path: &str, access: Access) {
        if access != self.of_folder(path) {
            self.exceptions.insert(path.to_owned(), access);
        }
    }

    pub fn add_file(&mut self, path: &str, access: Access) {
        if access != self.of_file(path, access.mode) {
            self.exceptions.insert(path.to_owned(), access);
        }
    }

    /// Returns the content of its file; `None` if the files are the same without it.
    pub fn encode(&self) -> Option<Vec<u8>> {
        serde_json::to_vec(self).ok().filter(|_| *self != Self::default())
    }

    pub(super) fn of_folder(&self, path: &str) -> Access {
        self.exceptions.get(path).copied().unwrap_or(self.top)
    }

    /// Of `mode`, only the owner's permission to execute counts, which every copy of a file keeps.
    pub(super) fn of_file(&self, path: &str, mode: u32) -> Access {
        let usual = if mode & 0o100 == 0 { self.top.mode & 0o666 } else { self.top.mode };
        self.exceptions.get(path).copied().unwrap_or(Access { mode: usual, ..self.top })
    }

    /// Gives all entries to one owner.
    pub(super) fn assign_to(&mut self, owner: Owner) {
        self.exceptions.values_mut().chain([&mut self.top]).for_each(|access| access.owner = owner);
    }
}
