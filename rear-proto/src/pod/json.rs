//! How a container's `sudo` and `ulimits` are written in JSON.
//!
//! Existing containers carry digests of this form, and both parties of a contract have stored it. Reading a container and
//! writing it again must therefore give the same bytes.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Container, NODE_VARIABLE, Sudo, Ulimits, Value, Variable};

/// The last of the added capabilities, for [`Sudo::Wanted`].
const WANTED: &str = "ALL";
/// The last of the dropped capabilities, for [`Sudo::Forbidden`].
const FORBIDDEN: &str = "NEW_PRIVILEGES";

impl Container {
    /// Returns it as JSON and digests have it: with `sudo` as a capability, and with `ulimits` as its owner's first variable.
    #[must_use]
    pub fn as_written(&self) -> Self {
        let mut written = Self { sudo: Sudo::Unstated, ..self.clone() };
        match self.sudo {
            Sudo::Unstated => {}
            Sudo::Wanted => written.add_capabilities.push(WANTED.to_owned()),
            Sudo::Forbidden => written.drop_capabilities.push(FORBIDDEN.to_owned()),
        }
        written.write_ulimits();
        written
    }

    /// Puts variables before its own, which may refer to them. Existing pods have them before the ulimits, too.
    pub fn prepend_variables(&mut self, variables: impl IntoIterator<Item = Variable>) {
        self.write_ulimits();
        self.env.splice(..0, variables);
    }

    fn write_ulimits(&mut self) {
        let text = std::mem::take(&mut self.ulimits).to_string();
        if !text.is_empty() {
            let variable = Variable { name: Ulimits::VARIABLE.to_owned(), value: Value::Text(text) };
            self.env.insert(self.variables_of_provider(), variable);
        }
    }

    /// Moves the first variable to `ulimits`, if [`as_written`](Self::as_written) would restore it exactly.
    pub fn read_ulimits(&mut self) {
        let Some(Variable { name, value: Value::Text(text) }) = self.env.first() else { return };
        if name != Ulimits::VARIABLE || text.is_empty() || self.variables_of_provider() > 0 {
            return;
        }
        let ulimits = Ulimits::parse(text);
        if ulimits.to_string() == *text {
            self.ulimits = ulimits;
            self.env.remove(0);
        }
    }

    /// Returns how many variables a provider has put before those of the owner. [`NODE_VARIABLE`] is the last of them.
    fn variables_of_provider(&self) -> usize {
        let names_node = |variable: &Variable| variable.name == NODE_VARIABLE && variable.value == Value::NodeName;
        self.env.iter().position(names_node).map_or(0, |index| index + 1)
    }
}

impl Serialize for Container {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(&self.as_written(), serializer)
    }
}

impl<'de> Deserialize<'de> for Container {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut container = Self::deserialize(deserializer)?;
        if container.add_capabilities.pop_if(|name| name == WANTED).is_some() {
            container.sudo = Sudo::Wanted;
        } else if container.drop_capabilities.pop_if(|name| name == FORBIDDEN).is_some() {
            container.sudo = Sudo::Forbidden;
        }
        container.read_ulimits();
        Ok(container)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::pod::Pod;

    /// Reads a container with these further fields, and asserts that it is written with the same bytes.
    fn read(fields: &str) -> Container {
        let text = format!(r#"{{"containers":[{{"name":"web","image":"nginx",{fields}}}]}}"#);
        let mut pod = Pod::from_json(&text).unwrap();
        assert_eq!(pod.to_json(), text);
        pod.containers.remove(0)
    }

    fn limits(text: &str) -> String {
        format!(r#"{{"name":"TOMBOLO_ULIMITS","value":{{"text":"{text}"}}}}"#)
    }

    #[test]
    fn stored_capabilities_become_the_wish_for_sudo() {
        let wanted = read(r#""addCapabilities":["KILL","ALL"]"#);
        assert!(wanted.wants_sudo());
        assert_eq!(wanted.add_capabilities, ["KILL"]);
        let forbidden = read(r#""dropCapabilities":["NEW_PRIVILEGES"]"#);
        assert_eq!(forbidden.sudo, Sudo::Forbidden);
        assert!(forbidden.drop_capabilities.is_empty());
        assert_eq!(read(r#""dropCapabilities":["ALL"]"#).sudo, Sudo::Unstated);
        assert!(!read(r#""dropCapabilities":["NEW_PRIVILEGES"],"addCapabilities":["ALL"]"#).wants_sudo());
    }

    #[test]
    fn stored_variable_becomes_the_ulimits() {
        let container = read(&format!(r#""env":[{},{}]"#, limits("core=-1:-1,nofile=20:40"), limits("nproc=1:1")));
        assert_eq!(container.ulimits, Ulimits::parse("nofile=20:40,core=unlimited"));
        assert_eq!(container.env.len(), 1);
    }

    #[test]
    fn variable_that_could_not_be_restored_stays_a_variable() {
        let node = r#"{"name":"TOMBOLO_NODE","value":"nodeName"}"#;
        let other = r#"{"name":"A","value":"podName"}"#;
        let exact = limits("nofile=1:2");
        for variables in [limits("nofile=20"), limits(""), format!("{other},{exact}"), format!("{exact},{node}")] {
            assert_eq!(read(&format!(r#""env":[{variables}]"#)).ulimits, Ulimits::default(), "{variables}");
        }
    }
}
