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
    /// A file with such lines, the same for all buyers.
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
    fn paths(&mut self) -> impl Iterator<Item = &mut String> {
        let (first, second) = match self {
            Self::None => (None, None),
            Self::Commands { create, remove } => (Some(create), remove.as_mut()),
            Self::File(file) => (Some(file), None),
        };
        first.into_iter().chain(second)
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
            let is_address =
                |(host, port): (&str, &str)| !host.is_empty() && port.parse::<u16>().is_ok_and(|it| it > 0);
            if to.len() > MAX_PATH || !to.rsplit_once(':').is_some_and(is_address) {
                return Some(format!("needs a host and a port in 'endpoints[{at}].to', such as 127.0.0.1:5432"));
            }
        }
        let is_path = |path: &mut String| (1..=MAX_PATH).contains(&path.len()) && !path.contains('\0');
        (!account.clone().paths().all(is_path)).then(|| "has an invalid path in 'account'".to_owned())
    }
}

impl Offer {
    /// Replaces the paths that an offer names for its accounts, each by the result of `resolve`.
    ///
    /// # Errors
    /// The first error of `resolve`.
    pub fn resolve_paths<E>(&mut self, resolve: impl Fn(&str) -> Result<String, E>) -> Result<(), E> {
        for path in self.access.iter_mut().flat_map(|access| access.account.paths()) {
            *path = resolve(path)?;
        }
        Ok(())
    }

    /// Adds the properties by which buyers find a service that they can use.
    pub(super) fn announce_access(&mut self, service: &str) {
        let Some(access) = &self.access else { return };
        let ports: Vec<_> = access.endpoints.iter().map(|it| format!("{}:{}", it.name, it.port)).collect();
        let known = [(SERVICE, service.to_owned()), (SERVICE_PORTS, ports.join(" "))];
        self.properties.additional.extend(known.map(|(name, value)| (name.to_owned(), value)));
    }
}
