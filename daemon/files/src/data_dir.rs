//! The data directory: names of its files, and the keys and tokens that only its owner may read.
//!
//! `error.rs` explains failures, with the owner of a file.

mod error;
mod restored;

use std::{
    fs::{self, OpenOptions},
    io::{
        self,
        ErrorKind::{InvalidData, IsADirectory, NotFound},
        Write as _,
    },
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use durable::{
    SmallFile, atomic,
    inventory::{API_TOKEN, CONFIG},
};
use kernel::NodeId;
use ledger::{LEDGER, is_disk_full, store::TABLES};
use rear_proto::Signer;
use rustix::{
    fs::{Access, access},
    io::Errno,
};
use system::{home, text};
use zeroize::Zeroizing;

pub use self::error::DataDirError;

/// Minimum length of a token in characters, against guessing. `init` generates twice as many.
const MIN_TOKEN: usize = 32;
/// Tells a key from a checksum, so that a copy is never uploaded. Keys that are stored without it stay valid.
const KEY_PREFIX: &str = "tombolo-key-";

/// A node's data directory.
#[derive(Debug, Clone)]
pub struct DataDir(PathBuf);

impl DataDir {
    /// Refers to a data directory, without accessing it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Refers to the data directory that a user has entered; a leading `~` stands for the home directory.
    pub fn from_user(path: &Path) -> Self {
        let home = home::expand(path);
        // A program that doesn't expand `~` may have created a directory of that name, and a node in it.
        let literal = Self::new(path);
        let expanded = Self::new(&home);
        if home != path && literal.node_key().exists() && !expanded.node_key().exists() {
            tracing::warn!(
                "using the node in {}, where `~` is a folder with that literal name, not your home directory. Move \
                 the node's directory to {}, which has no node yet",
                Path::new(".").join(path).display(),
                home.display()
            );
            return literal;
        }
        expanded
    }

    /// Returns the platform's default: `~/.local/share/tombolo` on Linux, or `tombolo-data` if there is no home
    /// directory.
    pub fn default_path() -> PathBuf {
        directories::ProjectDirs::from("", "", "tombolo")
            .map_or_else(|| PathBuf::from("tombolo-data"), |dirs| dirs.data_local_dir().to_owned())
    }

    /// Returns the path of the directory itself.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of the configuration.
    pub fn config(&self) -> PathBuf {
        self.0.join(CONFIG)
    }

    /// Returns the path of the configuration that the latest run has used.
    pub fn used_config(&self) -> PathBuf {
        // A damaged note names no configuration, and that of this folder may allow more.
        let named = |bytes| String::from_utf8(bytes).ok().map(PathBuf::from).filter(|path| path.is_absolute());
        fs::read(self.config_path())
            .map_or_else(|_| self.config(), |bytes| named(bytes).unwrap_or_else(|| self.config_path()))
    }

    /// Notes that a run uses a configuration of another folder, or the one of this folder.
    ///
    /// # Errors
    /// If the path can't be stored.
    pub fn use_config(&self, other: Option<&Path>) -> io::Result<()> {
        let file = SmallFile::new(self.config_path());
        match other {
            Some(path) => file.update(std::path::absolute(path)?.as_os_str().as_encoded_bytes()),
            None => atomic::remove(file.path()),
        }
    }

    /// Returns the path of the file that names a configuration in another folder.
    pub fn config_path(&self) -> PathBuf {
        self.0.join("config.path")
    }

    /// Returns the path of the settings that override a read-only configuration.
    pub fn overrides(&self) -> PathBuf {
        self.0.join("overrides.json")
    }

    /// Returns the path of the node's secret key.
    pub fn node_key(&self) -> PathBuf {
        self.0.join("node.key")
    }

    /// Returns the path of the domain's secret key, which exists only at the node that founded the domain.
    pub fn domain_key(&self) -> PathBuf {
        self.0.join("domain.key")
    }

    /// Returns the path of the local API's token.
    pub fn api_token(&self) -> PathBuf {
        self.0.join(API_TOKEN)
    }

    /// Returns the path of the file with the API's tokens that have limited rights.
    pub fn api_tokens(&self) -> PathBuf {
        self.0.join("tokens.json")
    }

    /// Returns the path of the file with the running daemon's API address.
    pub fn api_address(&self) -> PathBuf {
        self.0.join("api.address")
    }

    /// Returns the path of the file with the latest port of the API.
    pub fn api_port(&self) -> PathBuf {
        self.0.join("api.port")
    }

    /// Returns the path of the file whose lock identifies the daemon's process.
    pub fn daemon_lock(&self) -> PathBuf {
        self.path().join("daemon.lock")
    }

    /// Returns the path of the script that starts the node at boot.
    pub fn autostart_script(&self) -> PathBuf {
        self.path().join("autostart.sh")
    }

    /// Returns the path of the marker that the user has chosen whether the node starts at boot.
    pub fn autostart_chosen(&self) -> PathBuf {
        self.path().join("autostart.chosen")
    }

    /// Returns the path of the log of a daemon that runs in the background.
    pub fn log(&self) -> PathBuf {
        self.0.join("daemon.log")
    }

    /// Returns the path of the file with the latest listen addresses, one per line.
    pub fn listened(&self) -> PathBuf {
        self.0.join("listened")
    }

    /// Returns the path of the file that names the cluster which was found to isolate pods.
    pub fn isolation(&self) -> PathBuf {
        self.0.join("isolates-pods")
    }

    /// Returns the path of the authorities that may renew the certificates of partners.
    pub fn authorities(&self) -> PathBuf {
        self.0.join("authorities.pem")
    }

    /// Returns the path of the gateway's certificate and key.
    pub fn gateway(&self) -> PathBuf {
        self.0.join("gateway.pem")
    }

    /// Returns the directory of the stored components.
    pub fn modules(&self) -> PathBuf {
        self.0.join("modules")
    }

    /// Returns the directory of the components' compiled code.
    pub fn compiled(&self) -> PathBuf {
        self.0.join("compiled")
    }

    /// Returns the directory for the library.
    pub fn library(&self) -> PathBuf {
        self.0.join("library")
    }

    /// Returns the directory for the sockets to containers.
    pub fn containers(&self) -> PathBuf {
        self.0.join("containers")
    }

    /// Returns the folder of the driver for Apptainer.
    pub fn apptainer(&self) -> PathBuf {
        self.0.join("apptainer")
    }

    /// Returns the directory for the contents of ConfigMaps and Secrets.
    pub fn bundles(&self) -> PathBuf {
        self.0.join("bundles")
    }

    /// Returns the folder with the backups of volumes.
    pub fn volume_backups(&self) -> PathBuf {
        self.path().join("volume-backups")
    }

    /// Returns the folder with the results of jobs.
    pub fn results(&self) -> PathBuf {
        self.path().join("results")
    }

    /// Returns the directory for the workloads' scratch directories.
    pub fn scratch(&self) -> PathBuf {
        self.0.join("scratch")
    }

    /// Returns whether the directory holds a complete node.
    ///
    /// # Errors
    /// When this user has no access.
    pub fn has_node(&self) -> Result<bool, DataDirError> {
        exists(&self.node_key())
    }

    /// Checks that this user may write the daemon's files: a command that ran as another user, such as root, leaves
    /// files of that user.
    ///
    /// # Errors
    /// Names the first file that this user may not write.
    pub fn check_access(&self) -> Result<(), DataDirError> {
        let tables = self.0.join(TABLES);
        let inside = fs::read_dir(&tables).into_iter().flatten().flatten().map(|entry| entry.path());
        let written = [self.0.join(LEDGER), self.0.join("lock"), self.modules(), tables.clone()];
        for path in written.into_iter().chain(inside) {
            // Other errors are reported when the file is opened.
            if access(&path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS) {
                return Err(DataDirError::new("write", &path, Errno::ACCESS.into()));
            }
        }
        Ok(())
    }

    /// Creates the directory, accessible only to its owner.
    ///
    /// # Errors
    /// When it holds a node already, or the system refuses.
    pub fn create(&self) -> Result<(), DataDirError> {
        if self.has_node()? {
            return Err(DataDirError::Taken(self.0.clone()));
        }
        let io = |doing| move |source| DataDirError::new(doing, &self.0, source);
        atomic::make_directory(&self.0).map_err(io("create"))?;
        fs::set_permissions(&self.0, fs::Permissions::from_mode(0o700)).map_err(io("set the permissions of"))
    }

    /// Reads the node's key.
    ///
    /// # Errors
    /// When it is missing or invalid.
    pub fn signer(&self) -> Result<Signer, DataDirError> {
        Ok(Signer::from_secret(&*self.node_secret()?))
    }

    /// Reads the secret bytes of the node's key, which the transport needs.
    ///
    /// # Errors
    /// When the key is missing or invalid.
    pub fn node_secret(&self) -> Result<Zeroizing<[u8; 32]>, DataDirError> {
        if !self.has_node()? {
            return Err(DataDirError::Empty(self.0.clone()));
        }
        read_key(&self.node_key())
    }

    /// Returns the secret key for a new node: that of an interrupted attempt, which may have joined the domain already,
    /// or else a fresh one.
    ///
    /// # Errors
    /// When it can't be written.
    pub fn stage_key(&self) -> Result<Zeroizing<[u8; 32]>, DataDirError> {
        let path = self.node_key();
        if let Ok(secret) = read_key(&atomic::temporary_path(&path)) {
            return Ok(secret);
        }
        let secret = Zeroizing::new(rand::random::<[u8; 32]>());
        self.stage_secret(&secret)?;
        Ok(secret)
    }

    /// Stages this secret as the key of a new node.
    ///
    /// # Errors
    /// When it can't be written.
    pub fn stage_secret(&self, secret: &[u8; 32]) -> Result<(), DataDirError> {
        let path = self.node_key();
        let written = atomic::stage(&path, key_line(secret).as_bytes()).and_then(|()| atomic::sync_parent(&path));
        written.map_err(|source| DataDirError::new("write", &path, source))
    }

    /// Returns whether the directory holds a staged key, from [`stage_key`](Self::stage_key) or
    /// [`stage_secret`](Self::stage_secret).
    ///
    /// # Errors
    /// When this user has no access.
    pub fn has_staged_key(&self) -> Result<bool, DataDirError> {
        exists(&atomic::temporary_path(&self.node_key()))
    }

    /// Renames the staged key to its final name: from now on the directory holds a complete node.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn commit_key(&self) -> Result<(), DataDirError> {
        let path = self.node_key();
        atomic::publish(&path).map_err(|source| DataDirError::new("write", &path, source))
    }

    /// Reads the domain's key, if this node has it.
    ///
    /// # Errors
    /// When it exists but is invalid.
    pub fn domain_signer(&self) -> Result<Option<Signer>, DataDirError> {
        let path = self.domain_key();
        if exists(&path)? { read_key(&path).map(|key| Some(Signer::from_secret(&key))) } else { Ok(None) }
    }

    /// Reads the address of the running daemon's API; `None` if no daemon runs.
    ///
    /// # Errors
    /// When this user has no access.
    pub fn read_api_address(&self) -> Result<Option<String>, DataDirError> {
        let path = self.api_address();
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text.trim().trim_end_matches('/').to_owned()).filter(|text| !text.is_empty())),
            Err(error) if matches!(error.kind(), NotFound | InvalidData | IsADirectory) => Ok(None),
            Err(error) => Err(DataDirError::new("read", &path, error)),
        }
    }

    /// Reads the token of the local API.
    ///
    /// # Errors
    /// When it is missing, or too short to be secure.
    pub fn token(&self) -> Result<Zeroizing<String>, DataDirError> {
        let path = self.api_token();
        parse_token(read_private(&path)?.as_bytes()).ok_or(DataDirError::Token(path))
    }

    /// Stores the address of the running daemon's API. A full disk is no error; commands then need `--api`.
    ///
    /// # Errors
    /// When the system refuses for another reason.
    pub fn write_api_address(&self, address: &str) -> Result<(), DataDirError> {
        let path = self.api_address();
        // Overwrites the file of a killed daemon instead of replacing it: its space is available even on a full disk.
        let write = || {
            let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(&path)?;
            file.write_all(address.as_bytes())?;
            file.set_len(address.len() as u64)
        };
        match write() {
            Err(error) if is_disk_full(&error) => {
                tracing::warn!(
                    "the disk is full, so this daemon cannot save its address for `tombolo` commands to find: run \
                     them with `--api {}`",
                    address.trim()
                );
                Ok(())
            }
            written => written.map_err(|source| DataDirError::new("write", &path, source)),
        }
    }

    /// Generates a token for the local API, if its file is missing or damaged. Returns whether it has.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn restore_token(&self) -> Result<bool, DataDirError> {
        let path = self.api_token();
        let token = read_token(&SmallFile::new(&path)).map_err(|source| DataDirError::new("read", &path, source))?;
        if token.is_some() { Ok(false) } else { self.make_token().map(|()| true) }
    }

    /// Generates a new token for the local API.
    ///
    /// # Errors
    /// When it can't be written.
    pub fn make_token(&self) -> Result<(), DataDirError> {
        let token = Zeroizing::new(new_token());
        self.replace(&self.api_token(), format!("{}\n", *token).as_bytes())
    }

    /// Generates a key and writes it to `path`.
    ///
    /// # Errors
    /// When the file exists or can't be written.
    pub fn make_key(&self, path: &Path) -> Result<(Signer, NodeId), DataDirError> {
        let secret = Zeroizing::new(rand::random::<[u8; 32]>());
        self.write_private(path, key_line(&secret).as_bytes())?;
        let signer = Signer::from_secret(&secret);
        let id = signer.id();
        Ok((signer, id))
    }

    /// Writes a file that only the owner may read; never overwrites an existing one.
    ///
    /// # Errors
    /// When the file exists or can't be written.
    pub fn write_private(&self, path: &Path, bytes: &[u8]) -> Result<(), DataDirError> {
        if exists(path)? {
            return Err(DataDirError::new("write", path, io::ErrorKind::AlreadyExists.into()));
        }
        self.replace(path, bytes)
    }

    /// Writes a file that only the owner may read, and replaces an existing one atomically: a power cut leaves either
    /// the old or the new file.
    ///
    /// # Errors
    /// When the file can't be written.
    pub fn replace(&self, path: &Path, bytes: &[u8]) -> Result<(), DataDirError> {
        write_private_file(path, bytes)
    }
}

/// Writes a file that only the owner may read, in a directory for the owner alone, and replaces an existing one
/// atomically.
pub fn write_private_file(path: &Path, bytes: &[u8]) -> Result<(), DataDirError> {
    SmallFile::new(path).write(bytes).map_err(|source| DataDirError::new("write", path, source))
}

/// Returns whether a file exists. Missing permission is an error, not a missing file.
pub fn exists(path: &Path) -> Result<bool, DataDirError> {
    path.try_exists().map_err(|source| DataDirError::new("access", path, source))
}

/// Generates a token for the API. Its prefix lets people and programs recognise it in any file.
pub fn new_token() -> String {
    format!("tombolo-token-{}", hex::encode(rand::random::<[u8; 32]>()))
}

/// Reads a file with a token; `None` if it is missing, or had none that is hard to guess and has been moved aside.
pub fn read_token(file: &SmallFile) -> io::Result<Option<Zeroizing<String>>> {
    file.read(|bytes| {
        parse_token(bytes).ok_or_else(|| format!("it doesn't contain a token of at least {MIN_TOKEN} characters"))
    })
}

fn parse_token(bytes: &[u8]) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(text::decode(bytes).ok()?.into_owned());
    let token = text.trim();
    let is_token = token.len() >= MIN_TOKEN && token.bytes().all(|byte| byte.is_ascii_graphic());
    is_token.then(|| Zeroizing::new(token.to_owned()))
}

fn key_line(secret: &[u8; 32]) -> Zeroizing<String> {
    Zeroizing::new(format!("{KEY_PREFIX}{}\n", hex::encode(secret)))
}

fn read_key(path: &Path) -> Result<Zeroizing<[u8; 32]>, DataDirError> {
    let text = read_private(path)?;
    let mut key = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim().trim_start_matches(KEY_PREFIX), &mut *key)
        .map_err(|_| DataDirError::Key(path.to_owned()))?;
    Ok(key)
}

/// Reads a secret file, and warns if other users may read it too.
fn read_private(path: &Path) -> Result<Zeroizing<String>, DataDirError> {
    let io = |source| DataDirError::new("read", path, source);
    let bytes = fs::read(path).map(Zeroizing::new).map_err(io)?;
    let text = text::decode(&bytes).map(|text| Zeroizing::new(text.into_owned())).map_err(|error| io(error.into()))?;
    let mode = fs::metadata(path).map_err(io)?.permissions().mode();
    if mode & 0o077 != 0 {
        tracing::warn!(path = %path.display(), mode = format!("{:o}", mode & 0o777), "the file is readable by other users: restrict it with chmod 600");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn keys_are_for_their_owner_alone_and_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::new(dir.path().join("node"));
        data.create().unwrap();
        let (_, id) = data.make_key(&data.node_key()).unwrap();
        assert_eq!(fs::metadata(data.node_key()).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(data.signer().unwrap().id(), id);
        assert!(matches!(data.create(), Err(DataDirError::Taken(_))));
        assert!(data.make_key(&data.node_key()).is_err());
    }

    #[test]
    fn a_weak_token_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::new(dir.path());
        assert!(matches!(data.token(), Err(DataDirError::Io { .. })));
        for text in ["", "\n", "short", "0123456789abcdef 0123456789abcdef"] {
            fs::write(data.api_token(), text).unwrap();
            let error = data.token().unwrap_err().to_string();
            assert!(error.contains("api.token contains no valid token"), "{text:?}: {error}");
        }
        fs::write(data.api_token(), format!("{}\n", "a1".repeat(32))).unwrap();
        assert_eq!(*data.token().unwrap(), "a1".repeat(32));
    }

    #[test]
    fn a_key_file_without_a_key_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::new(dir.path());
        assert!(matches!(data.signer(), Err(DataDirError::Empty(_))));
        fs::write(data.node_key(), "not a key").unwrap();
        assert!(data.signer().unwrap_err().to_string().contains("node.key contains no valid key"));
    }
}
