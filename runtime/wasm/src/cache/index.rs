//! The modules in the cache, with their owners and uses. Decides which one to evict, without access to the disk.

use std::collections::BTreeMap;

use driver::spec::Digest;

#[derive(Default)]
pub(super) struct Index {
    pub(super) modules: BTreeMap<Digest, Module>,
    /// Number of uses so far; orders modules by their last use.
    pub(super) uses: u64,
    /// Total size of all modules, in bytes.
    pub(super) total: u64,
}

pub(super) struct Module {
    pub(super) size: u64,
    pub(super) last_use: u64,
    pub(super) users: u32,
    pub(super) owner: Owner,
}

/// Owner of a module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    /// A borrower; its modules are evicted before those of the node's owner.
    Borrower,
    /// The node's owner.
    NodeOwner,
}

impl Index {
    pub(super) fn touch(&mut self, digest: Digest) -> Option<&mut Module> {
        self.uses += 1;
        let module = self.modules.get_mut(&digest)?;
        module.last_use = self.uses;
        Some(module)
    }

    pub(super) fn release(&mut self, digest: Digest) {
        if let Some(module) = self.modules.get_mut(&digest) {
            module.users = module.users.saturating_sub(1);
        }
    }

    pub(super) fn insert(&mut self, digest: Digest, module: Module) {
        self.total += module.size;
        self.modules.insert(digest, module);
    }

    pub(super) fn remove(&mut self, digest: Digest) -> Option<Module> {
        let module = self.modules.remove(&digest)?;
        self.total -= module.size;
        Some(module)
    }

    /// Returns the module to evict for a new one of this owner.
    pub(super) fn next_eviction(&self, owner: Owner) -> Option<Digest> {
        let unused = self.modules.iter().filter(|(_, module)| module.users == 0 && module.owner <= owner);
        unused.min_by_key(|(_, module)| (module.owner, module.last_use)).map(|(digest, _)| *digest)
    }
}
