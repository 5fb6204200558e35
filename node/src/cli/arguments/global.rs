//! Global options, and arguments that several commands share.

use std::{
    net::SocketAddr,
    num::NonZeroUsize,
    path::{Path, PathBuf},
};

use ::system::home;
use clap::{
    Args, ValueEnum,
    builder::{PathBufValueParser, TypedValueParser},
};
use daemon::{data_dir::DataDir, system};
use rear_proto::membership::Role;

use crate::{exit::WrongUsage, terminal};

/// The heading that sets these options apart from a command's own.
const HEADING: &str = "Options of all commands";

/// Options of every command.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// The node's data directory [default: that of the platform, such as ~/.local/share/tombolo]
    #[arg(long, global = true, help_heading = HEADING, value_name = "DIR", env = "TOMBOLO_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The local daemon's API, such as http://127.0.0.1:7410 [default: found through the data directory];
    /// for `run`, the address to serve it on
    #[arg(long, global = true, help_heading = HEADING, value_name = "ADDR")]
    api: Option<String>,
    /// Print JSON for programs
    #[arg(long, global = true, help_heading = HEADING)]
    json: bool,
    /// The output format: `wide` prints tables in full, and the others are for scripts
    #[arg(short = 'o', long = "format", global = true, help_heading = HEADING, value_name = "FORMAT", conflicts_with = "json")]
    format: Option<Format>,
    /// Print each step of the protocol, and log more; repeat for even more
    #[arg(short, long, global = true, help_heading = HEADING, action = clap::ArgAction::Count)]
    verbose: u8,
    /// When to use colour
    #[arg(long, global = true, help_heading = HEADING, value_name = "WHEN", default_value = "auto")]
    color: Color,
}

impl Global {
    pub(crate) fn data_dir(&self) -> DataDir {
        let own = self.own_data_dir();
        // `sudo` without a node of root's own means that of the system.
        let is_chosen = self.data_dir.is_some() || own.has_node().unwrap_or(true);
        let of_system = (!is_chosen).then_some(DataDir::new(system::DATA));
        of_system.filter(|data| data.has_node().unwrap_or(false)).unwrap_or(own)
    }

    /// Returns the data directory for a new node, or for one to run.
    pub(crate) fn own_data_dir(&self) -> DataDir {
        self.data_dir.as_deref().map_or_else(|| DataDir::new(DataDir::default_path()), DataDir::from_user)
    }

    /// Returns the folder in which members of its group find the system's node, unless this user has chosen another one.
    pub(crate) fn shared_node(&self) -> Option<&'static Path> {
        let shared = Path::new(system::SHARED);
        let is_free = self.has_no_node() && self.fallback_api().is_none();
        // Others than members of the group can't look into it; they learn how to join.
        (is_free && shared.join(system::ADDRESS).try_exists().unwrap_or(true)).then_some(shared)
    }

    /// Returns whether commands of this user mean the system's node, whose service may be stopped.
    pub(crate) fn means_system(&self) -> bool {
        let has_own = || self.own_data_dir().has_node().unwrap_or(true);
        self.has_default_dir() && self.api.is_none() && !has_own() && Path::new(system::DATA).exists()
    }

    /// Returns `TOMBOLO_API`, unless this user has a node or has named one.
    pub(crate) fn fallback_api(&self) -> Option<String> {
        std::env::var("TOMBOLO_API").ok().filter(|api| !api.is_empty() && self.has_no_node())
    }

    fn has_no_node(&self) -> bool {
        self.data_dir.is_none() && self.api.is_none() && !self.data_dir().has_node().unwrap_or(true)
    }

    pub(crate) const fn has_default_dir(&self) -> bool {
        self.data_dir.is_none()
    }

    /// Returns the data directory for a command that reads its files; refused to others than their owner.
    pub(crate) fn files(&self, command: &str) -> anyhow::Result<DataDir> {
        let data = self.data_dir();
        let is_owner = !self.means_system() || data.path() == Path::new(system::DATA);
        anyhow::ensure!(is_owner, "only the owner of the system's node may do this: run `sudo tombolo {command}`");
        Ok(data)
    }

    /// Returns a command line that runs `command` for the same node, with `--data-dir` if that is needed.
    pub(crate) fn command(&self, command: &str) -> String {
        let by_environment = std::env::var_os("TOMBOLO_DATA_DIR").map(PathBuf::from);
        match &self.data_dir {
            Some(dir) if Some(dir) != by_environment.as_ref() => {
                format!("{command} --data-dir {}", worker::command::quoted(&dir.to_string_lossy()))
            }
            Some(_) | None => command.to_owned(),
        }
    }

    /// Returns whether to print JSON for programs.
    pub const fn json(&self) -> bool {
        self.json || matches!(self.format, Some(Format::Json | Format::Yaml))
    }

    /// Returns whether people want to see the steps of the protocol.
    pub(crate) const fn is_verbose(&self) -> bool {
        self.verbose > 0
    }

    pub(crate) fn api(&self) -> Option<&str> {
        self.api.as_deref()
    }

    /// Returns the address on which `run` serves the API.
    pub(crate) fn api_to_serve(&self) -> anyhow::Result<Option<SocketAddr>> {
        self.api.as_deref().map(parse_api_address).transpose()
    }

    /// Returns the level from which on the log has lines: `usual`, or a lower one for `-v`.
    pub const fn log_level(&self, usual: &'static str) -> &'static str {
        match self.verbose {
            0 => usual,
            1 => "debug",
            _ => "trace",
        }
    }

    /// Applies `--color` and `--format` to the whole program.
    pub fn colour(&self) {
        match self.format {
            Some(Format::Wide) => terminal::set_wide(),
            Some(Format::Yaml) => terminal::set_yaml(),
            Some(Format::Json) | None => {}
        }
        match self.color {
            Color::Auto => {}
            Color::Always => anstream::ColorChoice::Always.write_global(),
            Color::Never => anstream::ColorChoice::Never.write_global(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Tables without truncated columns.
    Wide,
    /// The same as `--json`.
    Json,
    /// The same fields as YAML.
    Yaml,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Color {
    /// Colour on a terminal only.
    Auto,
    /// Always colour.
    Always,
    /// Never colour.
    Never,
}

#[derive(Debug, Default, Args)]
pub(crate) struct TableArgs {
    /// Refresh the table until interrupted
    #[arg(long)]
    pub(crate) watch: bool,
    /// Show only rows in this state or phase, such as running
    #[arg(long, value_name = "STATE")]
    pub(crate) state: Option<String>,
    /// Show at most this many rows
    #[arg(long, value_name = "NUMBER")]
    pub(crate) limit: Option<NonZeroUsize>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum RoleArg {
    /// Offers and uses capacity.
    Node,
    /// Represents its domain to other domains and stores its nodes' offers; may also offer and use capacity.
    Supernode,
    /// Stores and serves the offers of other domains; enters no contracts.
    Catalogue,
}

impl From<RoleArg> for Role {
    fn from(role: RoleArg) -> Self {
        match role {
            RoleArg::Node => Self::Node,
            RoleArg::Supernode => Self::Supernode,
            RoleArg::Catalogue => Self::Catalogue,
        }
    }
}

/// Returns a parser for paths that expands a leading `~` to the home directory, in case the shell has not.
pub(crate) fn paths() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| home::expand(&path))
}

/// Parses the address on which to serve the API.
fn parse_api_address(text: &str) -> anyhow::Result<SocketAddr> {
    let address = text.trim_start_matches("http://").trim_end_matches('/');
    Ok(address
        .parse()
        .map_err(|_| WrongUsage(format!("--api {text}: `run` needs an address and a port, such as 127.0.0.1:7410")))?)
}
