//! Real daemons as separate processes on this machine, for the demonstration and for tests.
//!
//! Nodes use loopback only, temporary data, and ports of their own; mDNS is off. When their owner is
//! dropped, the processes are killed and the directories removed.
//!
//! | file | purpose |
//! |---|---|
//! | `process.rs` | one daemon as a process, and commands for its node |
//! | `api_client.rs` | a client of the daemon's API |
//! | `port.rs` | ports that stay free while a daemon restarts |
//! | `private_disk.rs` | a small file system for one node, which tests can fill |

mod api_client;
mod port;
mod private_disk;
mod process;

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use serde::{Deserialize as _, de::DeserializeOwned};
use serde_json::Value;

pub use api_client::{ApiClient, Events};
pub use private_disk::PrivateDisk;
pub use process::{Node, Output};

/// A temporary directory in which daemons run.
#[derive(Debug)]
pub struct Sandbox {
    exe: PathBuf,
    root: tempfile::TempDir,
    variables: Vec<(String, String)>,
}

impl Sandbox {
    /// Creates a sandbox in the system's temporary directory, whose daemons run the program `exe`.
    ///
    /// # Errors
    /// If the directory can't be created.
    pub fn new(exe: impl Into<PathBuf>) -> io::Result<Self> {
        let root = tempfile::Builder::new().prefix("tombolo-").tempdir()?;
        Ok(Self { exe: exe.into(), root, variables: Vec::new() })
    }

    /// Gives a variable to the daemons and the commands of all nodes.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns the directory with the data of all nodes.
    pub fn path(&self) -> &Path {
        self.root.path()
    }

    /// Keeps the directory, and returns its path.
    pub fn keep(self) -> PathBuf {
        self.root.keep()
    }

    /// Returns a node with this name, without creating its data directory.
    pub fn node(&self, name: &str) -> Node {
        let log = self.path().join(format!("{name}.log"));
        Node::new(self.exe.clone(), self.variables.clone(), self.path().join(name), log)
    }

    /// Creates and starts the first node of a domain. It offers only the offers in `settings`.
    ///
    /// # Errors
    /// If the node can't be created or does not become ready.
    pub async fn create_domain(&self, name: &str, domain: &str, settings: &str) -> anyhow::Result<Node> {
        self.create_domain_as(name, domain, "node", settings).await
    }

    /// Does the same as [`create_domain`](Self::create_domain), with the role `node`, `supernode` or `catalogue`.
    ///
    /// # Errors
    /// If the node can't be created or does not become ready.
    pub async fn create_domain_as(&self, name: &str, domain: &str, role: &str, settings: &str) -> anyhow::Result<Node> {
        let mut node = self.node(name);
        node.expect(&["init", "--domain", domain, "--role", role, "--no-offer", "--runtime", "wasm"]).await?;
        node.use_loopback()?;
        node.configure(settings)?;
        node.start().await?;
        Ok(node)
    }

    /// Creates and starts another node of the issuer's domain. It offers only the offers in `settings`.
    ///
    /// # Errors
    /// If the issuer rejects the node, or it can't be created or does not become ready.
    pub async fn join(&self, name: &str, issuer: &Node, settings: &str) -> anyhow::Result<Node> {
        self.join_as(name, issuer, "node", settings).await
    }

    /// Does the same as [`join`](Self::join), with the role `node`, `supernode` or `catalogue`.
    ///
    /// # Errors
    /// If the issuer rejects the node, or it can't be created or does not become ready.
    pub async fn join_as(&self, name: &str, issuer: &Node, role: &str, settings: &str) -> anyhow::Result<Node> {
        let token = issuer.expect(&["domain", "invite", "--role", role]).await?;
        let mut node = self.node(name);
        node.expect(&["init", "--join", token.trim(), "--no-offer", "--runtime", "wasm"]).await?;
        node.use_loopback()?;
        node.configure(settings)?;
        node.start().await?;
        node.wait_for_peer(issuer).await?;
        Ok(node)
    }

    /// Makes the domains of two supernodes partners, and waits until both are connected. `name_at_a` is b's name at a,
    /// and `name_at_b` a's name at b.
    ///
    /// # Errors
    /// If one of them refuses, or they do not connect.
    pub async fn make_partners(&self, a: &Node, b: &Node, name_at_a: &str, name_at_b: &str) -> anyhow::Result<()> {
        // The command prints only the token, so its output can be passed on as it is.
        let token = a.expect(&["partner", "invite", "--name", name_at_a]).await?;
        b.expect(&["partner", "accept", token.trim(), "--name", name_at_b]).await?;
        a.wait_for_partner_node(b).await?;
        b.wait_for_partner_node(a).await
    }

    /// Creates and starts a catalogue in a domain of its own. Supernodes that use it need the settings of [`catalogue_settings`].
    ///
    /// # Errors
    /// If the node can't be created or does not become ready.
    pub async fn catalogue(&self, name: &str, settings: &str) -> anyhow::Result<Node> {
        self.create_domain_as(name, name, "catalogue", settings).await
    }
}

/// Returns the settings of a supernode that uses these catalogues.
pub fn catalogue_settings(catalogues: &[&Node]) -> String {
    let addresses: Vec<_> = catalogues.iter().filter_map(|node| node.addresses().first()).collect();
    format!("[federation]\ncatalogues = {addresses:?}\n")
}

/// Merges settings into a configuration file: tables are merged, other values are replaced.
fn configure(file: &Path, settings: &str) -> anyhow::Result<()> {
    let read = |text: &str| text.parse::<toml::Table>();
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let mut table = read(&text).with_context(|| format!("{} is not valid TOML", file.display()))?;
    merge(&mut table, read(settings).context("the settings are not valid TOML")?);
    std::fs::write(file, table.to_string()).with_context(|| format!("cannot write {}", file.display()))
}

fn merge(into: &mut toml::Table, from: toml::Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(toml::Value::Table(old)), toml::Value::Table(new)) => merge(old, new),
            (_, value) => drop(into.insert(key, value)),
        }
    }
}

/// Reads a table into rows of its type in the API's schema.
fn rows<T: DeserializeOwned>(path: &str, table: &Value) -> anyhow::Result<Vec<T>> {
    Vec::deserialize(table).with_context(|| format!("unexpected response from {path}"))
}

/// Parses the JSON that a program printed.
fn parse(text: &str) -> anyhow::Result<Value> {
    match serde_json::from_str(text.trim()) {
        Ok(value) => Ok(value),
        Err(error) => bail!("invalid JSON ({error}): {text}"),
    }
}
