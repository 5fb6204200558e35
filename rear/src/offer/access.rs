//! How a node reaches a service that it offers, and how buyers get accounts there.
//!
//! ```yaml
//! endpoints: [{ name: sql, port: 5432, to: "127.0.0.1:5432" }]
//! account: { create: ./add-user.sh, remove: ./drop-user.sh }      # or file: ./shared.env
//! ```
//! Other nodes learn only the names and numbers of the ports.

use rear_proto::{
    account::ACCOUNT_PORT,
    limits::{self, MAX_PORTS},
    selector::{SERVICE, SERVICE_PORTS},
};
use serde::{Deserialize, Serialize};

use super::Offer;

/// The most bytes of an address or a path.
const MAX_PATH: usize = 4 << 10;

/// How a node reaches an offered service, and how buyers get accounts there.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Access {
    /// The ports that buyers can open.
    pub endpoints: Vec<Endpoint>,
    /// How to make accounts.
    pub account: AccountSource,
}

/// A port of an offered service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Endpoint {
    pub name: String,
    /// The number that buyers open.
    pub port: u16,
    /// The address to which this node connects: a host and a port.
    pub to: String,
}

/// How to make accounts for buyers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum AccountSource {
    /// Buyers need no account.
    #[default]
    None,
    /// Commands, each with the id of the contract as its argument.
    Commands {
        /// Creates an account, and prints a line `NAME=value` for each of its values.
        create: String,
        /// Removes the account. It must also succeed if there is none.
        remove: Option<String>,
    },
    /// A file with lines of the form `NAME=value`, which all buyers get.
    File(String),
}

/// The text form of [`AccountSource`].
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AccountText {
    #[serde(skip_serializing_if = "Option::is_none")]
    create: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remove: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
}

impl AccountText {
    /// Converts the text form.
    ///
    /// # Errors
    /// The problem, as a part of a sentence about the offer.
    pub(super) fn source(self) -> Result<AccountSource, String> {
        match self {
            Self { create: None, remove: None, file: Some(file) } => Ok(AccountSource::File(file)),
            Self { create: Some(create), remove, file: None } => Ok(AccountSource::Commands { create, remove }),
            _ => Err("needs either 'create' or 'file' in 'account', and allows 'remove' only with 'create'".to_owned()),
        }
    }
}

impl From<AccountSource> for Option<AccountText> {
    fn from(source: AccountSource) -> Self {
        match source {
            AccountSource::None => None,
            AccountSource::Commands { create, remove } => {
                Some(AccountText { create: Some(create), remove, file: None })
            }
            AccountSource::File(file) => Some(AccountText { file: Some(file), ..AccountText::default() }),
        }
    }
}

impl AccountSource {
    /// Returns the paths of the commands, or of the file.
    fn paths(&mut self) -> Vec<&mut String> {
        match self {
            Self::None => Vec::new(),
            Self::Commands { create, remove: Some(remove) } => vec![create, remove],
            Self::Commands { create, remove: None } => vec![create],
            Self::File(file) => vec![file],
        }
    }
}

impl Access {
    /// Returns the first problem, as a part of a sentence about the offer.
    pub(super) fn problem(&self) -> Option<String> {
        let Self { endpoints, account } = self;
        if endpoints.is_empty() || endpoints.len() > MAX_PORTS {
            return Some(format!("needs 1 to {MAX_PORTS} 'endpoints'"));
        }

        for (at, Endpoint { name, port, to }) in endpoints.iter().enumerate() {
            if limits::port_name(name).is_err() || *port == ACCOUNT_PORT {
                return Some(format!("has an invalid name or port in 'endpoints[{at}]'"));
            }
            if endpoints[..at].iter().any(|other| other.name == *name || other.port == *port) {
                return Some(format!("repeats a name or port in 'endpoints[{at}]'"));
            }
            if !is_address(to) {
                return Some(format!("needs a host and a port in 'endpoints[{at}].to', such as 127.0.0.1:5432"));
            }
        }

        if !account.clone().paths().iter().all(|path| is_path(path)) {
            return Some("has an invalid path in 'account'".to_owned());
        }
        None
    }
}

impl Offer {
    /// Replaces the paths that an offer names for its accounts, each by the result of `resolve`.
    ///
    /// # Errors
    /// The first error of `resolve`.
    pub fn resolve_paths<E>(&mut self, resolve: impl Fn(&str) -> Result<String, E>) -> Result<(), E> {
        let Some(access) = &mut self.access else { return Ok(()) };
        for path in access.account.paths() {
            *path = resolve(path)?;
        }
        Ok(())
    }

    /// Adds the properties by which buyers find a service that they can use.
    pub(super) fn announce_access(&mut self, service: &str) {
        let Some(access) = &self.access else { return };
        let ports: Vec<_> =
            access.endpoints.iter().map(|endpoint| format!("{}:{}", endpoint.name, endpoint.port)).collect();
        self.properties.additional.insert(SERVICE.to_owned(), service.to_owned());
        self.properties.additional.insert(SERVICE_PORTS.to_owned(), ports.join(" "));
    }
}

/// Returns whether a text has the form `host:port`, and isn't too long.
fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    text.len() <= MAX_PATH && !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn is_path(text: &str) -> bool {
    (1..=MAX_PATH).contains(&text.len()) && !text.contains('\0')
}
