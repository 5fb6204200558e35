//! Accounts at offered services: the data with which workloads reach a service at its seller, and log in there.
//!
//! The seller creates one account for each contract. Accounts travel only inside the encrypted channels of contracts: from the
//! seller to the buyer, and from there to the providers of the buyer's workloads. No row, log or offer contains them.

use std::{collections::BTreeMap, fmt};

use kernel::Key;
use serde::{Deserialize, Serialize};

use crate::{
    limits::{self, MAX_PORTS},
    refusal::{Code, Refusal},
    wire::codec,
};

/// The port on which a seller sends the account. No program can listen on it.
pub const ACCOUNT_PORT: u16 = 0;
/// The most bytes of an encoded account: a few certificates.
pub const MAX_ACCOUNT: usize = 16 << 10;
/// The most values of an account.
const MAX_VALUES: usize = 64;

/// An account at an offered service.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Account {
    /// Distinguishes it from earlier accounts; not secret.
    pub id: Key,
    /// The name of the service in its offer.
    pub service: String,
    /// The names and numbers of its ports.
    pub ports: Vec<(String, u16)>,
    /// Credentials and settings, by names in capital letters (`USERNAME`).
    pub values: BTreeMap<String, String>,
}

crate::growing!(Account);

/// An account under the name that an intent has given to the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedAccount {
    /// The name, at which the workloads reach the service.
    pub name: String,
    /// The account.
    pub account: Account,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Account at {} with {} values", self.service, self.values.len())
    }
}

impl Account {
    /// Encodes the account.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// Decodes an account, and checks it.
    ///
    /// # Errors
    /// `Malformed` or `TooLarge`.
    pub fn decode(bytes: &[u8]) -> Result<Self, Refusal> {
        let unreadable = |_| Refusal::new(Code::Malformed, "cannot decode the credentials for the service");
        let account: Self = codec::decode(bytes).map_err(unreadable)?;
        account.validate()?;
        Ok(account)
    }

    /// Checks all names, numbers and sizes.
    ///
    /// # Errors
    /// `Malformed` or `TooLarge`, with a sentence that doesn't quote any value.
    pub fn validate(&self) -> Result<(), Refusal> {
        let malformed = |why: &str| Err(Refusal::new(Code::Malformed, format!("the account at the service {why}")));
        let too_large = |what: &str, most: usize| {
            let text = format!("the account at the service has too many {what}: the limit is {most}");
            Err(Refusal::new(Code::TooLarge, text))
        };
        limits::service_name(&self.service)?;
        if self.ports.len() > MAX_PORTS {
            return too_large("ports", MAX_PORTS);
        }
        if self.ports.iter().any(|(name, port)| limits::port_name(name).is_err() || *port == ACCOUNT_PORT) {
            return malformed("has an invalid port");
        }
        if self.values.len() > MAX_VALUES {
            return too_large("values", MAX_VALUES);
        }
        if !self.values.keys().all(|name| is_name(name)) {
            return malformed("has a value whose name contains characters other than capital letters, digits and '_'");
        }
        if self.values.values().any(|value| value.contains('\0')) {
            return malformed("has a value with a zero byte");
        }
        let bytes: usize = self.values.iter().map(|(name, value)| name.len() + value.len()).sum();
        if bytes > MAX_ACCOUNT / 2 { too_large("bytes", MAX_ACCOUNT / 2) } else { Ok(()) }
    }
}

/// Returns whether a text can be a part of a variable's name.
pub fn is_name(text: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_';
    !text.is_empty() && text.len() <= limits::MAX_LABEL && text.bytes().all(is_inner)
}

impl NamedAccount {
    /// Returns the environment variables with which workloads use the service: `DB_HOST`, `DB_PORT`, `DB_USERNAME`. If the
    /// service has several ports, each also has a variable with its name.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let prefix = capitals(&self.name);
        let several = self.account.ports.iter().filter(|_| self.account.ports.len() > 1);
        let ports = several.map(|(name, port)| (format!("PORT_{}", capitals(name)), port.to_string()));
        let values = self.account.values.clone().into_iter();
        // The address at the seller would mean nothing to workloads, so this one replaces it.
        let all = values.chain(self.address().into_iter().map(|(name, value)| (name.to_owned(), value))).chain(ports);
        all.map(|(name, value)| (format!("{prefix}_{name}"), value)).collect()
    }

    /// Returns the files of the service as the Service Binding Specification for Kubernetes names them: `db/username`.
    pub fn files(&self) -> BTreeMap<String, String> {
        let kind = ("TYPE".to_owned(), self.account.service.clone());
        let address = self.address().into_iter().map(|(name, value)| (name.to_owned(), value));
        let all = std::iter::once(kind).chain(self.account.values.clone()).chain(address);
        all.map(|(name, value)| (format!("{}/{}", self.name, name.to_ascii_lowercase()), value)).collect()
    }

    /// Returns the name and the first port of the service.
    fn address(&self) -> Vec<(&'static str, String)> {
        let port = self.account.ports.first().map(|(_, port)| ("PORT", port.to_string()));
        std::iter::once(("HOST", self.name.clone())).chain(port).collect()
    }
}

/// Returns a name as a part of a variable's name.
fn capitals(name: &str) -> String {
    name.to_ascii_uppercase().replace(['-', '.'], "_")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn sample() -> NamedAccount {
        let values = [("USERNAME", "shop"), ("PASSWORD", "s3cret")];
        let account = Account {
            id: Key([1; 16]),
            service: "postgres".to_owned(),
            ports: vec![("sql".to_owned(), 5432)],
            values: values.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };
        NamedAccount { name: "my-db".to_owned(), account }
    }

    fn lines(all: BTreeMap<String, String>) -> Vec<String> {
        all.into_iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn workloads_get_variables_and_files() {
        let mut sample = sample();
        let expected = ["MY_DB_HOST=my-db", "MY_DB_PASSWORD=s3cret", "MY_DB_PORT=5432", "MY_DB_USERNAME=shop"];
        assert_eq!(lines(sample.variables()), expected);
        let expected = [
            "my-db/host=my-db",
            "my-db/password=s3cret",
            "my-db/port=5432",
            "my-db/type=postgres",
            "my-db/username=shop",
        ];
        assert_eq!(lines(sample.files()), expected);
        sample.account.values.insert("HOST".to_owned(), "localhost".to_owned());
        assert_eq!([&sample.variables()["MY_DB_HOST"], &sample.files()["my-db/host"]], ["my-db", "my-db"]);
        sample.account.ports.push(("admin".to_owned(), 8080));
        let variables = sample.variables();
        assert_eq!([&variables["MY_DB_PORT"], &variables["MY_DB_PORT_ADMIN"]], ["5432", "8080"]);
    }

    #[test]
    fn invalid_accounts_are_refused_without_their_values() {
        let refused = |change: fn(&mut Account)| {
            let mut account = sample().account;
            change(&mut account);
            let refusal = Account::decode(&account.encode()).unwrap_err().to_string();
            assert!(!refusal.contains("s3cret"), "{refusal}");
        };
        refused(|account| account.ports[0].1 = 0);
        refused(|account| account.ports[0].0 = "SQL".to_owned());
        refused(|account| drop(account.values.insert("user name".to_owned(), "s3cret".to_owned())));
        refused(|account| drop(account.values.insert("KEY".to_owned(), "s3cret\0".to_owned())));
        refused(|account| drop(account.values.insert("KEY".to_owned(), "s3cret".repeat(4000))));
        assert!(Account::decode(b"noise").is_err());
        assert!(!format!("{:?}", sample()).contains("s3cret"));
    }
}
