//! Finds the daemon that the command line means.

use std::{fs, path::Path, sync::Once, time::Duration};

use anyhow::Context as _;
use client::{Client, Endpoint, Locator, error::NoDaemon};
use daemon::{data_dir::DataDir, system};
use reqwest::Url;

use crate::{
    cli::{Global, system_node},
    terminal::{self, Console},
};

/// Time for each response to `doctor` and `debug`, which must end although the daemon hangs.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

impl Global {
    /// Returns a client of the daemon of the data directory, or of the one at `--api`.
    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        Client::new(self.clone(), Console)
    }

    /// Returns a client for the commands that start, stop or examine the daemon, which must work whatever its version is.
    pub(super) fn client_of_any_version(&self) -> anyhow::Result<Client> {
        self.client().map(Client::of_any_version)
    }

    pub(super) fn has_local_daemon(&self) -> bool {
        self.api().is_none() && self.fallback_api().is_none()
    }
}

impl Locator for Global {
    fn locate(&self) -> anyhow::Result<Endpoint> {
        if let Some(shared) = self.shared_node() {
            return of_system(shared);
        }
        let data = self.data_dir();
        let fallback = self.fallback_api();
        if self.has_local_daemon() {
            note_ignored_api(&data);
        }
        let base = match self.api().or(fallback.as_deref()) {
            Some(api) if api.contains("://") => api.trim_end_matches('/').to_owned(),
            Some(api) => format!("http://{api}"),
            None => data.read_api_address()?.ok_or_else(|| {
                let start = system_node::start_command(self);
                if self.means_system() {
                    return NoDaemon(format!("the system's node is stopped: start it with `{start}`"));
                }
                let dir = data.path().display();
                let user = std::env::var("SUDO_USER").ok().filter(|_| !data.has_node().unwrap_or(true));
                if let Some(user) = user {
                    return NoDaemon(format!(
                        "the user root has no node in {dir}: leave out `sudo` to use the node owned by {user}"
                    ));
                }
                NoDaemon(format!(
                    "no daemon is running on {dir}: start one with `{start}`, or choose another --data-dir"
                ))
            })?,
        };
        let base = Url::parse(&base)
            .ok()
            .filter(Url::has_host)
            .with_context(|| format!("{base} is not a valid daemon address"))?;
        let token = match own_token() {
            Some(token) => token,
            None => data.token()?.to_string(),
        };
        Ok(Endpoint { base, token, denial: None })
    }

    fn start_command(&self) -> Option<String> {
        self.has_local_daemon().then(|| system_node::start_command(self))
    }

    fn restart_command(&self) -> Option<String> {
        self.has_local_daemon().then(|| system_node::restart_command(self))
    }

    fn command(&self, command: &str) -> String {
        Self::command(self, command)
    }
}

/// Connects to the daemon of a data directory with the node's own token, whatever the options and variables say.
pub(super) fn client_of_owner(data: &DataDir) -> Option<Client> {
    let base = Url::parse(&data.read_api_address().ok()??).ok().filter(Url::has_host)?;
    let endpoint = Endpoint { base, token: data.token().ok()?.to_string(), denial: None };
    Client::new(endpoint, Console).map(Client::of_any_version).ok()
}

/// Explains why a token is sent to the user's own node, although `TOMBOLO_API` names another one.
fn note_ignored_api(data: &DataDir) {
    static NOTE: Once = Once::new();
    let Some(api) = std::env::var("TOMBOLO_API").ok().filter(|api| !api.is_empty()) else { return };
    let own = data.read_api_address().ok().flatten();
    let means_own = own.is_some_and(|own| own.ends_with(api.trim_end_matches('/')));
    if own_token().is_some() && !means_own {
        NOTE.call_once(|| {
            terminal::eprint_line(&format!(
                "note: TOMBOLO_API is ignored, because you have a node of your own or have named its data directory: \
                 pass `--api {api}`, or unset TOMBOLO_TOKEN to use your own node"
            ));
        });
    }
}

/// Returns the token that the user has set instead of the node's.
fn own_token() -> Option<String> {
    std::env::var("TOMBOLO_TOKEN").ok().map(|token| token.trim().to_owned()).filter(|token| !token.is_empty())
}

/// Finds the system's node, which members of its group may use.
fn of_system(folder: &Path) -> anyhow::Result<Endpoint> {
    let read = |name| {
        let join = "join the node's group with `sudo adduser $USER tombolo`, and log in again";
        fs::read_to_string(folder.join(name))
            .with_context(|| format!("this user doesn't have permission to use the system's node; {join}"))
    };
    let base = Url::parse(read(system::ADDRESS)?.trim())?;
    match own_token() {
        Some(token) => Ok(Endpoint { base, token, denial: None }),
        None => {
            // `shell-words` would leave a pattern such as `{a,b}` for the shell to expand.
            let words: Vec<_> =
                std::env::args_os().skip(1).map(|word| worker::command::quoted(&word.to_string_lossy())).collect();
            let denial =
                format!("only the owner of the system's node may do this: run `sudo tombolo {}`", words.join(" "));
            Ok(Endpoint { base, token: read(system::TOKEN)?.trim().to_owned(), denial: Some(denial) })
        }
    }
}
