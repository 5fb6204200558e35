//! Replaces names, ids and addresses in an archive by numbers, which are equal in all of its files.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use serde_json::Value;

use super::Entry;

/// The fields whose texts people have written.
const NAMES: [&str; 27] = [
    "about",
    "city",
    "container",
    "country",
    "description",
    "domain",
    "domains",
    "geolocation",
    "item",
    "locality",
    "location",
    "message",
    "name",
    "notDomains",
    "notes",
    "operator",
    "owner",
    "partner",
    "region",
    "remark",
    "service",
    "tags",
    "user",
    "via",
    "where",
    "workload",
    "zone",
];
/// Objects whose keys people have chosen.
const MAPS: [&str; 1] = ["additional"];
/// Numbers that say where a machine is.
const PLACES: [&str; 2] = ["latitude", "longitude"];
/// The fields of selectors, in reasons and logs, that are followed by a name.
const SELECTED: [&str; 4] = ["domain", "location", "service", "tags"];
/// The fields of the log that hold a quoted name. It may be that of a job or a user that no table lists any more.
const LOGGED: [&str; 6] = ["buyer", "name", "owner", "seller", "user", "workload"];
/// The characters of an id of a contract or an intent that tables and logs show.
const SHORT_ID: usize = 12;
const NODE_ID: usize = 52;

/// The texts that were replaced so far, each with its kind and number.
#[derive(Default)]
pub(super) struct Numbers {
    texts: BTreeMap<String, String>,
    counts: BTreeMap<&'static str, usize>,
    names: BTreeSet<String>,
}

/// Replaces them in all files, and the path of the data directory.
pub(super) fn without_names(entries: Vec<Entry>, data: &str) -> Vec<Entry> {
    let mut numbers = Numbers::default();
    let host = daemon::measure::full_host_name().unwrap_or_default();
    let of_user = ["USER", "SUDO_USER", "LOGNAME", "HOME"].into_iter().filter_map(|name| std::env::var(name).ok());
    numbers.names.extend(of_user.chain([host, data.to_owned()]).filter(|name| !name.is_empty()));
    for (_, bytes) in &entries {
        if let Ok(value) = serde_json::from_slice::<Value>(bytes) {
            numbers.collect(&value);
        } else {
            numbers.collect_logged(&String::from_utf8_lossy(bytes));
        }
    }
    let replace = |(name, bytes): Entry| {
        let text = String::from_utf8_lossy(&bytes);
        let text = match serde_json::from_slice::<Value>(&bytes) {
            Ok(value) => serde_json::to_string_pretty(&numbers.in_value(value)).unwrap_or_default(),
            // Keys and sections stay, so that the file is valid.
            Err(_) if name == "config.toml" => {
                text.split_inclusive('\n').map(|line| numbers.in_setting(line)).collect()
            }
            Err(_) => numbers.in_text(&text),
        };
        (numbers.in_text(&name), text.into_bytes())
    };
    entries.into_iter().map(replace).collect()
}

impl Numbers {
    fn collect(&mut self, value: &Value) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.collect(item)),
            Value::Object(fields) => {
                for (key, value) in fields {
                    let is_name = NAMES.contains(&key.as_str());
                    let is_map = MAPS.contains(&key.as_str());
                    let texts: Vec<_> = match value {
                        Value::Object(chosen) if is_map => {
                            chosen.keys().map(String::as_str).chain(chosen.values().filter_map(Value::as_str)).collect()
                        }
                        Value::Array(items) if is_name => items.iter().filter_map(Value::as_str).collect(),
                        Value::String(text) if is_name => vec![text.as_str()],
                        _ => Vec::new(),
                    };
                    // Shorter ones are no names, and would be found everywhere.
                    self.names.extend(texts.into_iter().filter(|text| text.chars().count() > 1).map(str::to_owned));
                    self.collect(value);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    fn collect_logged(&mut self, text: &str) {
        for field in LOGGED {
            let start = format!(" {field}=\"");
            let names = text.split(start.as_str()).skip(1).filter_map(|rest| rest.split('"').next());
            self.names.extend(names.filter(|name| name.chars().count() > 1).map(str::to_owned));
        }
    }

    fn number(&mut self, kind: &'static str, text: &str) -> String {
        if let Some(known) = self.texts.get(text) {
            return known.clone();
        }
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        let number = format!("{kind}-{count}");
        self.texts.insert(text.to_owned(), number.clone());
        number
    }

    fn in_value(&mut self, value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(|item| self.in_value(item)).collect(),
            Value::Object(fields) => {
                let field = |(key, value): (String, Value), numbers: &mut Self| match value {
                    _ if PLACES.contains(&key.as_str()) => (key, Value::Null),
                    Value::Object(chosen) if MAPS.contains(&key.as_str()) => {
                        let entries = chosen.into_iter();
                        let entries = entries.map(|(key, value)| (numbers.in_text(&key), numbers.in_value(value)));
                        (key, Value::Object(entries.collect()))
                    }
                    // Some objects have ids as keys.
                    value => (numbers.word(&key, ""), numbers.in_value(value)),
                };
                Value::Object(fields.into_iter().map(|entry| field(entry, self)).collect())
            }
            Value::String(text) => Value::String(self.in_text(&text)),
            other => other,
        }
    }

    fn in_setting(&mut self, line: &str) -> String {
        match line.split_once('=') {
            Some((key, value)) if !line.starts_with('#') => format!("{key}={}", self.in_text(value)),
            _ if line.starts_with('[') => line.to_owned(),
            _ => self.in_text(line),
        }
    }

    fn in_text(&mut self, text: &str) -> String {
        if self.names.contains(text) {
            return self.number("name", text);
        }
        let mut text = text.to_owned();
        // The longest first: others may be a part of it.
        let mut names: Vec<_> = self.names.iter().cloned().collect();
        names.sort_by_key(|name| std::cmp::Reverse(name.len()));
        for name in names {
            if text.contains(&name) {
                text = self.replace_name(&text, &name);
            }
        }
        let mut result = String::with_capacity(text.len());
        let mut before = "";
        for word in text.split_inclusive(|c: char| c.is_whitespace() || "/\"'=,;()[]{}<>`".contains(c)) {
            let bare = word.trim_end_matches(|c: char| c.is_whitespace() || "/\"'=,;()[]{}<>`".contains(c));
            let bare = bare.trim_end_matches([':', '.']);
            result.push_str(&self.word(bare, before));
            result.push_str(&word[bare.len()..]);
            if !bare.is_empty() {
                before = bare;
            }
        }
        result
    }

    /// Replaces a name where it is a whole word.
    fn replace_name(&mut self, text: &str, name: &str) -> String {
        let mut result = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(at) = rest.find(name) {
            let is_inner = |c: char| c.is_alphanumeric() || c == '_';
            let end = at + name.len();
            let is_word = !rest[..at].chars().next_back().is_some_and(is_inner)
                && !rest[end..].chars().next().is_some_and(is_inner);
            result.push_str(&rest[..at]);
            result.push_str(&if is_word { self.number("name", name) } else { name.to_owned() });
            rest = &rest[end..];
        }
        result + rest
    }

    fn word(&mut self, word: &str, before: &str) -> String {
        // The name of a file in the archive.
        if let Some(name) = word.strip_suffix(".json") {
            return self.word(name, before) + ".json";
        }
        if word.len() == NODE_ID && word.starts_with("12D3KooW") {
            return self.number("node", word);
        }
        let is_hex = word.len() >= SHORT_ID
            && word.chars().all(|c| c.is_ascii_hexdigit())
            && !word.chars().all(|c| c.is_ascii_digit());
        if is_hex {
            return self.number("id", &word[..SHORT_ID]);
        }
        if SELECTED.contains(&before) && !word.is_empty() && word != "in" {
            return self.number("name", word);
        }
        let address = word.parse().or_else(|_| word.parse().map(|socket: SocketAddr| socket.ip()));
        let is_host = before.starts_with("dns") || ["http:", "https:", "http", "https"].contains(&before);
        match address {
            Ok(address) if is_of_all(address) => word.to_owned(),
            Ok(address) => self.number("address", &address.to_string()),
            Err(_) if is_host && !word.is_empty() && !word.starts_with("localhost") => self.number("address", word),
            Err(_) => word.to_owned(),
        }
    }
}

/// Returns whether an address says nothing about its machine.
fn is_of_all(address: IpAddr) -> bool {
    address.is_loopback() || address.is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_ids_and_addresses_become_numbers_that_are_equal_in_all_files() {
        let node = format!("12D3KooW{}", "a".repeat(44));
        let files = [
            (
                "members.json",
                format!(
                    r#"[{{"name": "anna's laptop", "node": "{node}", "domain": "island", "cpu": 4, "latitude": 45.07,
                        "additional": {{"rack": "r7"}}, "tags": ["cpu"]}}]"#
                ),
            ),
            (
                "intents/0a1b2c3d4e5f6071.json",
                r#"{"id": "0a1b2c3d4e5f6071", "reason": "island has no room for 'tags=fast'"}"#.to_owned(),
            ),
            (
                "log.txt",
                format!(
                    "anna's laptop: intent 0a1b2c3d4e5f at /ip4/192.0.2.7/udp/7401/p2p/{node}, 192.0.2.7:80, islands\n"
                ),
            ),
            (
                "config.toml",
                "# the island\nisland = 'island'\nname = \"anna's laptop\"\nurl = \"https://shop.example.org/x\"\n"
                    .to_owned(),
            ),
        ];
        let files = files.map(|(name, text)| (name.to_owned(), text.into_bytes())).to_vec();
        let files = without_names(files, "/srv/tombolo");
        let text = |name: &str| {
            let (_, bytes) = files.iter().find(|(file, _)| file == name).unwrap_or_else(|| panic!("{name}"));
            String::from_utf8(bytes.clone()).unwrap()
        };
        let members: Value = serde_json::from_str(&text("members.json")).unwrap();
        let name = members[0]["name"].as_str().unwrap();
        let domain = members[0]["domain"].as_str().unwrap();
        // The field stays, although a tag has the same name.
        assert_eq!((&members[0]["cpu"], &members[0]["node"]), (&4.into(), &"node-1".into()));
        assert_eq!((&members[0]["latitude"], members[0]["additional"].get("rack")), (&Value::Null, None));
        let intent: Value = serde_json::from_str(&text("intents/id-1.json")).unwrap();
        let fast = intent["reason"].as_str().unwrap().split(['=', '\'']).nth(2).unwrap();
        assert!(fast.starts_with("name-"), "{intent}");
        assert_eq!(
            (&intent["id"], &intent["reason"]),
            (&"id-1".into(), &format!("{domain} has no room for 'tags={fast}'").into())
        );
        let log = format!("{name}: intent id-1 at /ip4/address-1/udp/7401/p2p/node-1, address-1, islands\n");
        assert_eq!(text("log.txt"), log);
        let config = format!("# the {domain}\nisland = '{domain}'\nname = \"{name}\"\nurl = \"https://address-2/x\"\n");
        assert_eq!(text("config.toml"), config);
    }
}
