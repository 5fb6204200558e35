//! Everything that the fields of a pod can refer to.

use std::collections::BTreeSet;

use rear_proto::pod::Variable;

use crate::{
    claims::Claims,
    kinds::Kind,
    ports::Ports,
    report::At,
    resources::Shares,
    values::{Contents, Data, Values},
    workloads::{Instance, Template},
};

/// Everything that a pod's fields can refer to.
pub(crate) struct Scope<'a> {
    pub(crate) template: &'a Template,
    pub(crate) instance: &'a Instance,
    pub(crate) ports: &'a Ports,
    pub(crate) values: &'a Values,
    pub(crate) claims: &'a Claims,
    pub(crate) shares: &'a Shares,
    /// Variables with the addresses of services.
    pub(crate) service_links: &'a [Variable],
    /// Names of volumes that are left out with their mounts.
    pub(crate) dispensable: &'a BTreeSet<String>,
    pub(crate) contents: &'a mut Contents,
}

impl<'a> Scope<'a> {
    /// Returns the contents of a ConfigMap or Secret, and reports a missing one unless it is optional. `key` is the one
    /// that the caller needs, if not all.
    pub(crate) fn data(
        &self,
        kind: Kind,
        name: &str,
        key: Option<&str>,
        optional: Option<bool>,
        at: &At,
    ) -> Option<&'a Data> {
        let data = self.values.get(kind, &self.template.namespace, name);
        if data.is_none() && optional != Some(true) {
            match self.values.namespace_of(kind, name) {
                Some(other) => at.refuse(format!(
                    "'{name}' is in the namespace '{other}', but the pod is not: put both in the same namespace"
                )),
                None => self.values.miss(kind, name, key, at),
            }
        }
        data
    }
}
