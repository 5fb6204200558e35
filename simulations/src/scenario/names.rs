//! The domains and nodes of a scenario, with their names.

use rear_proto::membership::Role;

use super::{DomainSpec, FaultTarget, Scenario};

/// The roles in the order of a domain's nodes.
pub(crate) const ROLES: [Role; 3] = [Role::Supernode, Role::Catalogue, Role::Node];

/// A domain of a scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DomainName {
    /// The index of its `[[domains]]` entry.
    pub(crate) kind: usize,
    /// The domain's name.
    pub(crate) name: String,
}

impl Scenario {
    /// Returns all domains, grouped by kind.
    pub(crate) fn all_domains(&self) -> impl Iterator<Item = DomainName> {
        self.domains.iter().enumerate().flat_map(|(kind, domains)| {
            (1..=domains.count).map(move |copy| {
                let is_only = domains.count == 1;
                let name = if is_only { domains.name.clone() } else { format!("{}-{copy}", domains.name) };
                DomainName { kind, name }
            })
        })
    }

    /// Returns whether a name, of a single domain or of a kind, includes this domain.
    pub(crate) fn is_named(&self, domain: &DomainName, name: &str) -> bool {
        domain.name == name || self.domains[domain.kind].name == name
    }

    /// Returns the total number of nodes.
    pub fn nodes(&self) -> u64 {
        let each = self.domains.iter().map(|domains| u64::from(domains.count).saturating_mul(domains.size()));
        each.fold(0, u64::saturating_add)
    }

    /// Returns the total number of domains.
    pub fn domain_count(&self) -> u64 {
        self.domains.iter().map(|domains| u64::from(domains.count)).sum()
    }
}

impl DomainSpec {
    /// Returns the number of nodes in each domain of this kind.
    pub fn size(&self) -> u64 {
        ROLES.into_iter().map(|role| u64::from(self.of(role))).sum()
    }

    /// Returns the number of nodes of a role in each domain of this kind.
    pub const fn of(&self, role: Role) -> u32 {
        match role {
            Role::Supernode => self.supernodes,
            Role::Catalogue => self.catalogues,
            Role::Node => self.nodes,
        }
    }

    /// Returns whether it lends its machines, including that of its issuer.
    pub(crate) const fn lends(&self) -> bool {
        !self.exposes && self.price.most == 0
    }

    /// Returns whether a node is the first of its domain, which is the issuer: it admits and removes other nodes.
    pub(crate) fn is_issuer(&self, role: Role, number: u32) -> bool {
        number == 1 && ROLES.into_iter().find(|role| self.of(*role) > 0) == Some(role)
    }
}

/// Returns the end of a node's name: `s1` for the first supernode, `k1` for the first catalogue, `1` for the first
/// ordinary node.
pub(crate) fn node_suffix(role: Role, number: u32) -> String {
    match role {
        Role::Supernode => format!("s{number}"),
        Role::Catalogue => format!("k{number}"),
        Role::Node => number.to_string(),
    }
}

impl FaultTarget {
    /// Parses the target of a fault.
    pub(crate) fn read(text: &str) -> Self {
        match text {
            "anybody" => Self::Anybody,
            "nodes" => Self::Nodes,
            "supernodes" => Self::Supernodes,
            "catalogues" => Self::Catalogues,
            name if name.contains('/') => Self::Node(name.to_owned()),
            name => Self::Domain(name.to_owned()),
        }
    }

    /// Words that can't be names of domains.
    pub(crate) const WORDS: [&'static str; 4] = ["anybody", "nodes", "supernodes", "catalogues"];

    /// Returns whether a partition cuts off whole domains instead of single nodes.
    pub(crate) const fn takes_whole_domains(&self) -> bool {
        match self {
            Self::Anybody | Self::Domain(_) => true,
            Self::Nodes | Self::Supernodes | Self::Catalogues | Self::Node(_) => false,
        }
    }

    /// Returns whether the target includes a node of a plan, by its name and role.
    pub(crate) fn has_named(&self, scenario: &Scenario, name: &str, role: Role) -> bool {
        let Some((domain, suffix)) = name.split_once('/') else { return false };
        let number = suffix.trim_start_matches(char::is_alphabetic).parse().unwrap_or(0);
        scenario.all_domains().any(|candidate| candidate.name == domain && self.has(scenario, &candidate, role, number))
    }

    /// Returns whether the target includes a node, by its domain, role and number.
    pub(crate) fn has(&self, scenario: &Scenario, domain_name: &DomainName, role: Role, number: u32) -> bool {
        match self {
            Self::Anybody => true,
            Self::Nodes => role == Role::Node,
            Self::Supernodes => role == Role::Supernode,
            Self::Catalogues => role == Role::Catalogue,
            Self::Domain(name) => scenario.is_named(domain_name, name),
            Self::Node(name) => name
                .split_once('/')
                .is_some_and(|(domain, node)| domain == domain_name.name && node == node_suffix(role, number)),
        }
    }
}
