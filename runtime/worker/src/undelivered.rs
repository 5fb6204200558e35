//! Hands over the results of a worker that is gone, from a copy of its folder. It runs no tasks.

use std::{fs, io, os::unix::net::UnixStream, path::Path, sync::Arc, thread};

use kernel::Key;
use rear_proto::tasks::{RETURN_ADDRESS_FILE, ReturnAddress};

use crate::{Settings, runner, server, state::Shared};

/// The results that wait in a folder.
#[derive(Clone)]
pub struct Undelivered(Arc<Shared>);

impl Undelivered {
    /// Returns where the results in a folder belong.
    pub fn address(folder: &Path) -> Option<ReturnAddress> {
        serde_json::from_slice(&fs::read(folder.join(RETURN_ADDRESS_FILE)).ok()?).ok()
    }

    /// Opens the results in a folder, for a borrower who knows `key`.
    ///
    /// # Errors
    /// If it can't write to the folder.
    pub fn open(folder: &Path, key: Key) -> io::Result<Self> {
        let settings = Settings {
            folder: folder.to_owned(),
            input: folder.join("input"),
            key,
            command: Vec::new(),
            is_shell: false,
            shares_folder: false,
            temporary: Vec::new(),
            image_folder: None,
        };
        Ok(Self(Arc::new(runner::take_over(settings)?)))
    }

    /// Returns a new connection, on which the borrower can make one call as to a worker.
    ///
    /// # Errors
    /// If the process has too many files or threads.
    pub fn connect(&self) -> io::Result<UnixStream> {
        let (client, server) = UnixStream::pair()?;
        let shared = Arc::clone(&self.0);
        thread::Builder::new().spawn(move || server::serve(&shared, server.into()))?;
        Ok(client)
    }

    /// Returns whether the borrower has stored all results.
    pub fn is_empty(&self) -> bool {
        self.0.state.lock().results.is_empty()
    }
}
