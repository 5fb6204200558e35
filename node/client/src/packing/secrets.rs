//! Recognises secrets: Tombolo's own, which are never uploaded, and credentials, on which the user decides.
//!
//! This guards against accidents. It only reads the start of a file, and looks into no other archives than tar files,
//! except for the list of names in a zip file.

mod compression;
mod formats;

use std::{
    ffi::OsStr,
    fs,
    io::{self, Read},
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::Path,
    sync::LazyLock,
};

use anyhow::ensure;
use durable::inventory::{API_TOKEN, ENTRIES};
use ignore::gitignore::Gitignore;

use self::compression::Compression;
use super::patterns;

pub(crate) const NEVER_UPLOADED: &str =
    "Tombolo never uploads its data directories, backups, keys, tokens and invitations";
/// No secret is shorter, so smaller files aren't opened.
const MIN_SIZE: u64 = 8;
/// The unit of tar files. One is enough to tell text from other data.
const BLOCK: usize = 512;
/// The bytes that are searched. Keys and login files are much smaller.
const MAX_SEARCHED: u64 = 64 << 10;
/// The same for the archive of a private folder, such as a backup, whose keys may follow larger files.
const MAX_SEARCHED_IF_PRIVATE: u64 = 16 << 20;
const LEDGER_MAGIC: &[u8] = b"tomboldg";
const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
/// The files of a data directory that each have one secret.
const OWN_FILES: [&str; 3] = ["node.key", "domain.key", API_TOKEN];

// These patterns match names in lower case, without a leading dot.
static CREDENTIALS: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        "*.p12 *.pfx *.ppk *.keytab id_rsa id_dsa id_ecdsa id_ed25519",
        "netrc _netrc pgpass pgpass.conf git-credentials stored_tokens",
        "credentials.db access_tokens.db msal_token_cache.json msal_token_cache.bin *accesskeys.csv rootkey.csv",
    ])
});
/// Login files that can also have settings alone.
static SETTINGS: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        "credentials *credentials.json credentials.toml credentials.yaml credentials.yml credentials.ini *kubeconfig",
        "npmrc yarnrc.yml pypirc condarc pip.conf rclone.conf s3cfg boto dockercfg databrickscfg envrc",
        "kaggle.json token.json accesstokens.json service_principal_entries.json client_secret*.json",
        "env env.list env.local env.prod env.production env.sh secrets.json secrets.toml secrets.yaml secrets.yml my.cnf",
    ])
});
/// Files that are credentials if they have a single word.
static TOKENS: LazyLock<Gitignore> =
    LazyLock::new(|| patterns(&["token token.txt *[._-]token *[._-]token.txt *.key *api_key *[._-]key.txt"]));
static VARIABLES: LazyLock<Gitignore> = LazyLock::new(|| patterns(&["*.env *.env.local *.env.bak *.env.old *.env~"]));
/// Files that show what a login looks like, or have the public half of a key.
static EXAMPLES: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        "*.example *.sample *.template *.dist *example.env *sample.env *template.env *public.key",
        "*.md *.mdx *.rst *.adoc *.html *.ipynb",
    ])
});

/// What a file holds, from the least to the most serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Secret {
    /// Variables, none of which looks like a secret.
    Variables,
    /// A private key, or a login for another program.
    Credential,
    /// Nothing but a key, token, invitation, ledger or backup of Tombolo.
    Own,
    /// A key, token or invitation of Tombolo, among other things that a program may need.
    Embedded,
}

impl Secret {
    /// Examines a regular file, which a link may give another `name`.
    pub(super) fn in_file(path: &Path, name: &Path, size: u64, mode: u32) -> io::Result<Option<Self>> {
        let start = if size < MIN_SIZE { Vec::new() } else { read_start(path)? };
        let has_archived_ledger = is_tar(&start) && start.chunks(BLOCK).any(|block| block.starts_with(LEDGER_MAGIC));
        if has_archived_ledger || start.starts_with(LEDGER_MAGIC) {
            return Ok(Some(Self::Own));
        }
        if start.starts_with(ZIP_MAGIC) && lists_a_node(path, size)? {
            return Ok(Some(Self::Own));
        }
        let text = ascii_of(start.trim_prefix("\u{feff}".as_bytes()));
        let text = text.trim();
        if let Some(token) = formats::own_token(text) {
            return Ok(Some(if token == text { Self::Own } else { Self::Embedded }));
        }
        if formats::has_private_key(text) || formats::is_binary_key(&start) {
            return Ok(Some(Self::Credential));
        }
        let mut names = Vec::from_iter([path, name].into_iter().filter_map(Path::file_name));
        names.dedup();
        Ok(names.into_iter().filter_map(|name| Self::with_name(name, mode, text)).max())
    }

    fn with_name(name: &OsStr, mode: u32, text: &str) -> Option<Self> {
        let name = name.to_string_lossy().to_ascii_lowercase();
        let name = name.trim_start_matches('.');
        let is_in = |list: &LazyLock<Gitignore>| list.matched(name, false).is_ignore();
        // Tombolo also accepts keys and tokens without a prefix, which look like a checksum.
        let is_bare = formats::is_hex(text, 64);
        if is_bare && OWN_FILES.contains(&name) {
            return Some(Self::Own);
        }
        let is_private = mode & 0o777 == 0o600;
        let is_word = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
        // A tokeniser's special tokens are written as `<|endoftext|>` or `[SEP]`.
        let is_word = is_word && !text.starts_with(['<', '[']);
        let is_token = is_bare && is_private || is_word && is_in(&TOKENS);
        let has_variables = is_in(&VARIABLES);
        let has_value = (has_variables || is_in(&SETTINGS)) && formats::has_secret_value(text);
        let is_credential = is_token || has_value || is_in(&CREDENTIALS) || formats::is_login(text);
        let secret = if is_credential { Some(Self::Credential) } else { has_variables.then_some(Self::Variables) };
        secret.filter(|_| !is_in(&EXAMPLES))
    }
}

/// Refuses a path that the user has named, if it is one of Tombolo's own secrets.
pub fn ensure_not_own(path: &Path) -> anyhow::Result<()> {
    let is_refused = path.canonicalize().is_ok_and(|path| is_in_data_directory(&path) || is_own(&path));
    ensure!(
        !is_refused,
        "{NEVER_UPLOADED}, so it refuses {}: if a workload needs a token, pass that as a variable",
        path.display()
    );
    Ok(())
}

/// Returns whether a path is a data directory, or a file with one of Tombolo's own secrets. A link is neither.
pub(crate) fn is_own(path: &Path) -> bool {
    is_data_directory(path) && !path.is_symlink() || matches!(at(path), Some(Secret::Own | Secret::Embedded))
}

/// Returns what the regular file at a path holds. Whoever uploads the file reports if it can't be read.
pub(super) fn at(path: &Path) -> Option<Secret> {
    let metadata = path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    Secret::in_file(path, path, metadata.len(), metadata.mode()).ok()?
}

/// Returns whether a folder is the data directory of a node, or a backup of one.
pub(super) fn is_data_directory(folder: &Path) -> bool {
    folder.join("ledger").is_file() && OWN_FILES.iter().any(|name| folder.join(name).exists())
}

/// Returns whether a path without links is among the things that a node keeps in its data directory.
pub(super) fn is_in_data_directory(path: &Path) -> bool {
    let is_entry = |name: &OsStr| ENTRIES.iter().any(|entry| name == entry.name);
    let mut entries = path.ancestors().filter(|path| path.file_name().is_some_and(is_entry));
    entries.any(|entry| entry.parent().is_some_and(is_data_directory))
}

/// Returns the start of a text or of a tar file, and the first block of anything else.
fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = fs::File::open(path)?;
    let mut start = Vec::with_capacity(BLOCK);
    (&mut file).take(BLOCK as u64).read_to_end(&mut start)?;
    if let Some(compression) = Compression::of(path, &start) {
        let mut unpacked = Vec::new();
        // What precedes any damage can still be searched.
        let _ = compression.open(start.as_slice().chain(file)).and_then(|tar| read_archive(tar, &mut unpacked));
        return Ok(unpacked);
    }
    if start.starts_with(b"\xff\xfe") || start.starts_with(b"\xfe\xff") {
        // UTF-16, in which a secret's letters alternate with zeros.
        file.take(MAX_SEARCHED).read_to_end(&mut start)?;
        start.retain(|byte| (1..0x80).contains(byte));
    } else if is_tar(&start) {
        read_archive(file, &mut start)?;
    } else if start.len() == BLOCK && !start.contains(&0) {
        file.take(MAX_SEARCHED).read_to_end(&mut start)?;
    }
    Ok(start)
}

/// Completes the first block in `start`, and reads on if that begins a tar file.
fn read_archive(mut archive: impl Read, start: &mut Vec<u8>) -> io::Result<()> {
    (&mut archive).take((BLOCK - start.len()) as u64).read_to_end(start)?;
    if is_tar(start) {
        // The mode of the first entry, in octal digits.
        let is_private = start[100..108].windows(3).any(|digits| digits == b"700");
        archive.take(if is_private { MAX_SEARCHED_IF_PRIVATE } else { MAX_SEARCHED }).read_to_end(start)?;
    }
    Ok(())
}

/// Returns whether the names at the end of a zip file are those of a data directory or a backup.
fn lists_a_node(path: &Path, size: u64) -> io::Result<bool> {
    let mut names = vec![0; size.min(MAX_SEARCHED) as usize];
    fs::File::open(path)?.read_exact_at(&mut names, size.saturating_sub(MAX_SEARCHED))?;
    let names = ascii_of(&names);
    Ok(names.contains("node.key") && names.contains("ledger"))
}

/// Replaces all other bytes, which no secret has. Decoding compressed data as UTF-8 would take longer than uploading it.
fn ascii_of(bytes: &[u8]) -> String {
    const SUBSTITUTE: u8 = 0x1a;
    let ascii = bytes.iter().map(|byte| if byte.is_ascii() { *byte } else { SUBSTITUTE });
    String::from_utf8(ascii.collect()).unwrap_or_default()
}

fn is_tar(start: &[u8]) -> bool {
    start.get(257..).is_some_and(|magic| magic.starts_with(b"ustar"))
}

#[cfg(test)]
mod tests;
