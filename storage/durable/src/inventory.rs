//! The files and folders of a data directory beside the ledger and the keys: their shapes, and the consequences of their loss.
//!
//! Each start checks the shapes (`daemon/files/src/repairs.rs`), and the owner of each file checks its content.
//! `docs/reference/configuration.md` has the same list.

/// A file or folder of the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    /// Its path in the data directory.
    pub name: &'static str,
    /// Its shape.
    pub shape: Shape,
    /// The effect of its loss on users.
    pub loss: Loss,
    /// Whether every backup has it.
    pub is_backed_up: bool,
}

/// The shape of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// A small file.
    File,
    /// A small file that grants rights, so the content of another file must never count as its own.
    Credential,
    /// A file of any size that no start reads.
    Unread,
    /// A folder of files.
    Files,
    /// A folder of files that have their digests as their names.
    Digests,
    /// A folder of folders.
    Folders,
    /// A folder with anything.
    Folder,
    /// A file or folder whose owner also checks its shape.
    Own,
}

/// The effect of losing an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// None, and the entry may be absent at any time.
    Transient,
    /// None, since the node builds it again.
    Rebuilt,
    /// This one, as a sentence for the operator.
    Felt(&'static str),
    /// This one, if it is damaged. Only earlier versions write the entry, and a start moves its content into the ledger.
    Imported(&'static str),
}

/// The name of the configuration.
pub const CONFIG: &str = "config.toml";
/// The name of the copy of the configuration with which the node has last started.
pub const LAST_CONFIG: &str = "config.last";
/// The name of the local API's token.
pub const API_TOKEN: &str = "api.token";
/// The name of the record of repairs.
pub const REPAIRS: &str = "repairs.json";
/// The name of the mark that a restore from a backup leaves.
pub const RESTORED: &str = "restored.json";
/// The name of the file in which earlier versions kept a member's copy of its jobs at the lab's node.
pub const LAB_JOBS: &str = "lab-jobs.json";

/// All entries; a folder comes before the entries in it.
pub const ENTRIES: &[Entry] = {
    use Loss::{Felt, Imported, Rebuilt, Transient};
    use Shape::{Credential, Digests, File, Files, Folder, Folders, Own, Unread};
    &[
        backed_up(
            CONFIG,
            Own,
            Felt("check the settings in this file, since edits made after the node's last start are lost"),
        ),
        entry(LAST_CONFIG, Own, Rebuilt),
        entry("config.path", File, Transient),
        backed_up(
            "overrides.json",
            File,
            Felt("the price, hosts, registries and address from `tombolo lend` are lost, so set them again"),
        ),
        backed_up(API_TOKEN, Credential, Felt("programs that use the local API need the new token")),
        backed_up("tokens.json", File, Felt("additional tokens and dashboard logins are no longer valid")),
        backed_up("gateway.pem", File, Felt("partners that use HTTP will refuse the gateway's new certificate")),
        backed_up(
            "authorities.pem",
            Credential,
            Felt(
                "when a partner renews its certificate with an authority that was listed in this file, the new \
                 certificate is no longer accepted automatically",
            ),
        ),
        entry("tables", Own, Rebuilt),
        entry("tables.old", Own, Transient),
        entry("ledger.new", Unread, Transient),
        entry("ledger.before-upgrade", Unread, Transient),
        entry("lock", Unread, Transient),
        entry("daemon.lock", Unread, Transient),
        entry("autostart.sh", Unread, Transient),
        entry("autostart.chosen", Unread, Transient),
        entry(REPAIRS, Own, Transient),
        entry(RESTORED, File, Transient),
        entry(LAB_JOBS, File, Imported("the list of jobs at the lab's node is empty until that node is reached")),
        entry("api.address", File, Transient),
        entry("api.port", File, Felt("the local API's port may change")),
        entry("listened", File, Felt("the node may listen on other ports")),
        entry("daemon.log", Unread, Transient),
        entry("daemon.log.1", Unread, Transient),
        entry("modules", Digests, Felt("workloads whose components are lost must be submitted again")),
        backed_up("bundles", Digests, Felt("workloads whose ConfigMaps and Secrets are lost must be submitted again")),
        backed_up("archives", Folder, Felt("archived contracts are lost")),
        entry("results", Folders, Felt("job results are lost")),
        entry("records", Files, Felt("the records of jobs no longer list their files, packages and commits")),
        entry("volume-backups", Folder, Felt("volume backups are lost, along with their schedules")),
        entry(
            "volume-backups/index.json",
            File,
            Felt("the list of volume backups is read from index.copy instead, if that file is intact"),
        ),
        entry("volume-backups/index.copy", File, Rebuilt),
        entry("compiled", Own, Transient),
        entry("scratch", Folders, Transient),
        entry("apptainer", Folder, Felt("images are fetched again, and tasks whose results were waiting run again")),
        entry("containers", Folder, Transient),
        entry(
            "containers/pulled-images",
            File,
            Felt("the node no longer knows which images it pulled, so they stay until you remove them"),
        ),
        entry("library", Folder, Felt("library files must be published or copied again")),
        entry("library/blobs", Files, Felt("library files must be published or copied again")),
        entry("library/partial", Files, Transient),
        entry("library/receipts", Files, Transient),
        entry("library/files", Folders, Rebuilt),
        entry("library/registry.port", File, Felt("the port of the library's registry may change")),
        entry("library/registry.token", Credential, Felt("clients of the library's registry must log in again")),
        entry("isolates-pods", File, Transient),
        backed_up(
            "accounts",
            Files,
            Imported(
                "borrowers of this node's services get new accounts, so remove their old accounts from each service",
            ),
        ),
        backed_up(
            "cluster-flavours.json",
            File,
            Imported(
                "if this node no longer offers one of the cluster's machines, existing contracts for that \
                 machine can't start pods",
            ),
        ),
        backed_up(
            "liqo-contracts.json",
            File,
            Imported("pods that were started through Liqo are stopped, and their buyers purchase the capacity again"),
        ),
        backed_up("fluidos.json", File, Imported("FLUIDOS must repeat any reservations that it has not purchased yet")),
    ]
};

const fn entry(name: &'static str, shape: Shape, loss: Loss) -> Entry {
    Entry { name, shape, loss, is_backed_up: false }
}

const fn backed_up(name: &'static str, shape: Shape, loss: Loss) -> Entry {
    Entry { name, shape, loss, is_backed_up: true }
}

impl Shape {
    /// Returns whether it is a folder; `None` if only the owner knows.
    pub const fn is_folder(self) -> Option<bool> {
        match self {
            Self::File | Self::Credential | Self::Unread => Some(false),
            Self::Files | Self::Digests | Self::Folders | Self::Folder => Some(true),
            Self::Own => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_names_every_entry() {
        let manual = include_str!("../../../docs/reference/configuration.md");
        for Entry { name, .. } in ENTRIES {
            assert!(manual.contains(&format!("`{name}`")) || manual.contains(&format!("`{name}/`")), "{name}");
        }
    }
}
