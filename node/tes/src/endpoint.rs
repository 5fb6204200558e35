//! The port and the token of the user's server. They stay the same, so an engine's configuration stays valid.

use std::{
    fs::File,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use durable::{SmallFile, atomic};

/// The start of all paths, as the specification recommends it.
pub(crate) const BASE_PATH: &str = "/ga4gh/tes";
/// Below the ports that systems give to outgoing connections, one of which could be in the way after a restart.
const PORTS: Range<u16> = 20_000..30_000;
/// The names of its files.
const TOKEN: &str = "token";
const PORT: &str = "port";

pub struct Endpoint {
    /// The folder with the server's state.
    pub(crate) folder: PathBuf,
    pub(crate) port: u16,
    pub(crate) token: String,
}

impl Endpoint {
    /// Reads it from the folder with the server's state, and creates what is missing.
    pub fn open(folder: &Path) -> anyhow::Result<Self> {
        // The server and the command for the configuration may start together.
        let lock = lock_file(folder, "endpoint.lock")?;
        lock.lock().with_context(|| unwritable(folder))?;
        // The client never uploads a file with such a token.
        let new_token = || Some(format!("tombolo-token-{}", hex::encode(rand::random::<[u8; 32]>())));
        let token = read_or_create(&folder.join(TOKEN), |text| text.len() >= 64, new_token)?;
        let port = read_or_create(&folder.join(PORT), |text| text.parse::<u16>().is_ok(), free_port)?;
        Ok(Self { folder: folder.to_owned(), port: port.parse()?, token })
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}{BASE_PATH}", self.port)
    }

    pub(crate) fn token_file(&self) -> PathBuf {
        self.folder.join(TOKEN)
    }

    pub(crate) fn move_to(&mut self, port: u16) -> anyhow::Result<()> {
        self.port = port;
        let file = SmallFile::new(self.folder.join(PORT));
        file.update(port.to_string().as_bytes()).with_context(|| unwritable(&self.folder))
    }
}

/// Opens a file in the folder with the server's state, without locking it yet.
pub(crate) fn lock_file(folder: &Path, name: &str) -> anyhow::Result<File> {
    atomic::make_directory(folder).with_context(|| unwritable(folder))?;
    File::options().create(true).append(true).open(folder.join(name)).with_context(|| unwritable(folder))
}

fn read_or_create(path: &Path, is_valid: fn(&str) -> bool, new: fn() -> Option<String>) -> anyhow::Result<String> {
    let file = SmallFile::new(path);
    let stored = file.read(|bytes| {
        let text = str::from_utf8(bytes).ok().map(str::trim).filter(|text| is_valid(text));
        text.map(str::to_owned).ok_or("unexpected content")
    })?;
    if let Some(text) = stored {
        return Ok(text);
    }
    let text = new().context("cannot listen on 127.0.0.1: check that the loopback interface is up")?;
    file.write(text.as_bytes()).with_context(|| unwritable(path))?;
    Ok(text)
}

fn free_port() -> Option<String> {
    let mut ports = PORTS.map(|_| rand::random_range(PORTS));
    ports.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()).map(|port| port.to_string())
}

fn unwritable(path: &Path) -> String {
    format!("cannot write to {}: set XDG_STATE_HOME to another folder", path.display())
}
