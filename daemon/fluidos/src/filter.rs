//! The filters in the query of a listing, such as `filter[cpu][range][min]=2`.

use kernel::{Quantity, Resource, Resources};

use crate::failure::Failure;

/// The resources that FLUIDOS can filter and order.
pub(crate) const RESOURCES: [Resource; 4] = [Resource::Cpu, Resource::Memory, Resource::Pods, Resource::Storage];

/// The conditions on a slice.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Filter {
    pub(crate) architecture: Option<String>,
    /// The lower bounds, which FLUIDOS then orders; zero without one.
    pub(crate) least: Resources,
    /// The upper bounds.
    pub(crate) most: Vec<(Resource, Quantity)>,
}

impl Filter {
    /// Reads the parameters of a query for slices.
    pub(crate) fn parse(parameters: &[(String, String)]) -> Result<Self, Failure> {
        let mut filter = Self::default();
        for (name, value) in parameters {
            let unknown = || {
                unknown(name, "architecture with [match], and cpu, memory, pods and storage with [match] or [range]")
            };
            // FLUIDOS leaves out the first word in its filters for storage.
            let (field, test) = name.trim_prefix("filter").split_once("][").ok_or_else(unknown)?;
            let field = field.strip_prefix('[').ok_or_else(unknown)?;
            if (field, test) == ("architecture", "match]") {
                filter.architecture = Some(value.clone());
                continue;
            }
            let resource = RESOURCES.into_iter().find(|resource| resource.name() == field).ok_or_else(unknown)?;
            let (is_least, is_most) = match test {
                "match]" => (true, true),
                "range][min]" => (true, false),
                "range][max]" => (false, true),
                _ => return Err(unknown()),
            };
            let amount: Quantity = value.parse().map_err(|error| Failure::Malformed(format!("{name}: {error}")))?;
            if is_least {
                *filter.least.of_mut(resource) = amount.max(filter.least.of(resource));
            }
            filter.most.extend(is_most.then_some((resource, amount)));
        }
        Ok(filter)
    }
}

/// Checks the parameters of a query for services.
pub(crate) fn check_services(parameters: &[(String, String)]) -> Result<(), Failure> {
    let is_known = |name: &str| ["filter[category][match]", "filter[tags][match]"].contains(&name);
    match parameters.iter().find(|(name, _)| !is_known(name)) {
        Some((name, _)) => Err(unknown(name, "category and tags with [match]")),
        None => Ok(()),
    }
}

fn unknown(name: &str, known: &str) -> Failure {
    Failure::Malformed(format!("there is no filter '{name:.64}': you can filter by {known}"))
}
