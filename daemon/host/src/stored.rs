//! Maps that executors keep in the ledger.
//!
//! Each entry is an [encrypted] row.

use std::{collections::BTreeMap, fmt::Display, io, str::FromStr, sync::Arc};

use ledger::row::Tables;
use parking_lot::Mutex;
use rear_proto::{Row, Signer, Table, record::encrypted};
use serde::{Serialize, de::DeserializeOwned};

use crate::host::{AgentHandle, NodeStopping};

/// The start of the keys of one map's rows.
#[derive(Debug, Clone, Copy)]
pub struct Prefix(&'static str);

impl Prefix {
    /// Buyers' accounts at sold services, by allocation.
    pub const ACCOUNTS: Self = Self("executor/accounts/");
    /// The machine and the GPUs behind each flavour of a cluster.
    pub const SOURCES: Self = Self("executor/sources/");
    /// The buyer's cluster for each contract that uses Liqo.
    pub const LIQO: Self = Self("executor/liqo/");
    /// The book of sales to FLUIDOS, under the id of this node.
    pub const FLUIDOS: Self = Self("executor/fluidos/");
    /// The ports that the user has opened to other machines, by intent.
    pub const OPEN_PORTS: Self = Self("executor/open-ports/");
    /// The services that each instance with a stop order can reach on this node.
    pub const SERVICES: Self = Self("executor/services/");
    /// The events that wait for the operator's command, and the problems that it has been told of.
    pub const NOTIFICATIONS: Self = Self("executor/notifications/");
    /// The digest of each imported file of an earlier version, by name.
    pub const IMPORTED: Self = Self("executor/imported/");

    /// Returns the row that stores an entry.
    ///
    /// # Errors
    /// If the value has no JSON form.
    pub fn row(self, signer: &Signer, key: impl Display, value: &impl Serialize) -> io::Result<Row> {
        encrypted::row(signer, self.0, key, value)
            .ok_or_else(|| io::Error::other("cannot encrypt a record for the ledger"))
    }

    /// Reads all entries.
    ///
    /// # Errors
    /// If another node or a newer program has written one.
    pub fn read<K: FromStr + Ord, V: DeserializeOwned>(
        self,
        signer: &Signer,
        rows: &Tables,
    ) -> anyhow::Result<BTreeMap<K, V>> {
        let own = rows.iter(Table::Starts.into()).filter(|(key, _)| key.starts_with(self.0.as_bytes()));
        own.map(|(key, value)| Ok(encrypted::read(signer, self.0, key, value)?)).collect()
    }

    fn row_key(self, key: impl Display) -> String {
        format!("{}{key}", self.0)
    }
}

/// Opens maps while a node starts.
pub struct StoredMaps<'a> {
    pub rows: &'a Tables,
    pub signer: &'a Signer,
    pub agent: &'a AgentHandle,
}

impl StoredMaps<'_> {
    /// Opens a map. Do this once for each prefix, and share it by cloning.
    ///
    /// # Errors
    /// Those of [`Prefix::read`].
    pub fn open<K: FromStr + Ord, V: DeserializeOwned>(&self, prefix: Prefix) -> anyhow::Result<StoredMap<K, V>> {
        let entries = Arc::new(Mutex::new(prefix.read(self.signer, self.rows)?));
        Ok(StoredMap { prefix, entries, signer: self.signer.clone(), agent: self.agent.clone() })
    }
}

/// A small map in memory whose changes go to the ledger.
#[derive(Clone)]
pub struct StoredMap<K, V> {
    prefix: Prefix,
    entries: Arc<Mutex<BTreeMap<K, V>>>,
    signer: Signer,
    agent: AgentHandle,
}

impl<K: Clone + Display + Ord, V: Clone + PartialEq + Serialize> StoredMap<K, V> {
    pub fn get(&self, key: &K) -> Option<V> {
        self.entries.lock().get(key).cloned()
    }

    pub fn all(&self) -> BTreeMap<K, V> {
        self.entries.lock().clone()
    }

    /// Changes the map atomically, and returns when that is durable; on a full disk, it waits for space. Readers see the change
    /// earlier. If the future is dropped, memory and ledger still agree.
    ///
    /// # Errors
    /// When the node is shutting down, or a value has no JSON form.
    pub async fn update<T>(&self, change: impl FnOnce(&mut BTreeMap<K, V>) -> T) -> io::Result<T> {
        let store = self.agent.reserve_store().await.map_err(io::Error::other)?;
        let (result, durable) = {
            let mut entries = self.entries.lock();
            let mut changed = entries.clone();
            let result = change(&mut changed);
            // Queued under the lock, so that the ledger gets the changes in the same order.
            let durable = store(self.difference(&entries, &changed)?);
            *entries = changed;
            (result, durable)
        };
        durable.await.map(|_| result).map_err(|_| io::Error::other(NodeStopping))
    }

    fn difference(&self, old: &BTreeMap<K, V>, new: &BTreeMap<K, V>) -> io::Result<Vec<Row>> {
        let removed = old.keys().filter(|key| !new.contains_key(key));
        let removed = removed.map(|key| Ok(Row::drop(Table::Starts, self.prefix.row_key(key))));
        let written = new.iter().filter(|(key, value)| old.get(key) != Some(value));
        written.map(|(key, value)| self.prefix.row(&self.signer, key, value)).chain(removed).collect()
    }
}
