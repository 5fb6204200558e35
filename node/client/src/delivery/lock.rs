//! Lets one command at a time move files into the user's folders.

use std::fs::{self, File};

use crate::packing::cache_folder;

/// Released when it is dropped.
pub(crate) struct Lock {
    _file: Option<File>,
}

impl Lock {
    /// Waits for the user's other commands, which may reach the same folder by any path.
    pub(crate) fn acquire() -> Self {
        let own = cache_folder()
            .and_then(|cache| fs::create_dir_all(&cache).and_then(|()| File::create(cache.join("results.lock"))).ok());
        if let Some(file) = &own {
            // Some network file systems have no locks.
            let _ = file.lock();
        }
        Self { _file: own }
    }
}
