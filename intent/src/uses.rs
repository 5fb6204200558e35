//! Services that other nodes offer, and that the workloads of an intent use.

use rear_proto::{limits::MAX_MONEY, price::Rate, workload::Program};
use serde::{Deserialize, Serialize};

use super::check::{Checked, label, most, word, wrong};
use super::{Deployment, Intent};

/// Maximum number of used services: workloads get the accounts of all of them.
const MAX_USES: usize = 16;

/// An offered service that the workloads of an intent use. The intent buys a contract for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UsedService {
    /// The name at which the workloads reach it.
    pub name: String,
    /// Its name in offers.
    pub service: String,
    /// Highest price; that of the intent if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Rate>,
}

impl UsedService {
    /// Returns the message that requests an account from the seller.
    pub fn replica(&self) -> Deployment {
        Deployment::new(self.name.clone(), Program::Account { service: self.service.clone() })
    }
}

impl Intent {
    pub(super) fn check_uses(&self) -> Checked {
        most("spec.uses", "services", self.uses.len(), MAX_USES)?;
        if !self.uses.is_empty() && (self.within.is_some() || !self.schedules.is_empty() || self.run.is_some()) {
            return wrong(
                "spec.uses",
                "'uses' connects a workload to services that other nodes offer, and isn't supported for scheduled jobs \
                 or for pods on virtual nodes",
            );
        }
        for (at, UsedService { name, service, ceiling }) in self.uses.iter().enumerate() {
            let path = format!("spec.uses[{at}]");
            label(&format!("{path}.name"), name)?;
            let replicas = self
                .workloads
                .iter()
                .flat_map(|workload| (1..=workload.replicas).map(|number| workload.replica_name(number)));
            let workloads = self.workloads.iter().map(|workload| workload.workload.name.clone());
            let services = self.services.iter().map(|service| service.name.clone());
            let others = self.uses[..at].iter().map(|earlier| earlier.name.clone());
            if name == "localhost"
                || replicas.chain(workloads).chain(services).chain(others).any(|replica| replica == *name)
            {
                return wrong(format!("{path}.name"), format!("the name '{name}' is already in use"));
            }
            word(&format!("{path}.service"), service)?;
            if ceiling.is_some_and(|rate| rate.amount.0 > MAX_MONEY) {
                return wrong(format!("{path}.price.max"), "is larger than the highest price that Tombolo supports");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn names_of_used_services_are_unique() {
        let mut intent: Intent = serde_json::from_str(include_str!("forms/intent.json")).unwrap();
        intent.workloads[0].workload.resources.gpu = kernel::Quantity::ZERO;
        let check = |names: &[&str]| {
            let service =
                |name: &&str| UsedService { name: (*name).to_owned(), service: "postgres".to_owned(), ceiling: None };
            Intent { uses: names.iter().map(service).collect(), ..intent.clone() }.check()
        };
        check(&["store", "cache"]).unwrap();
        for names in [&["store", "store"][..], &["web"], &["db-2"], &["localhost"], &["Store"]] {
            assert!(check(names).unwrap_err().path.starts_with("spec.uses["), "{names:?}");
        }
    }
}
