//! Finds the workload and the container that run a service of a compose file. Every other workload is one service.

use super::{Component, Image, Intent, Port};

/// Leaves room for a number within the 63 bytes of a label.
const MAX_STEM: usize = 58;

/// Returns a name in small letters, digits and inner hyphens; empty if the text has no letter or digit.
pub fn label(text: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let name: String = text.chars().map(letter).skip_while(|c| *c == '-').take(MAX_STEM).collect();
    name.trim_end_matches('-').to_owned()
}

/// Returns what users call a replica. If it has taken over the volumes of another workload, its provider still uses that one's name.
pub fn current_name<'a>(replica: &'a str, workload: &'a str) -> &'a str {
    let number = replica.strip_prefix(workload).and_then(|rest| rest.strip_prefix('-'));
    if number.is_some_and(|number| number.parse::<u16>().is_ok()) { replica } else { workload }
}

/// The place of a service in its intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePlace {
    /// Its workload, or one replica of that.
    pub workload: String,
    /// Its container, if it shares the workload with other services.
    pub container: Option<String>,
}

impl Component {
    /// Returns the names of the services that it runs.
    pub fn service_names(&self) -> Vec<&str> {
        match &self.workload.image {
            Image::Pod(pod) if self.workload.data.resumes => {
                pod.all_containers().map(|container| &*container.name).collect()
            }
            Image::Pod(_) | Image::Oci(_) | Image::Wasm { .. } => vec![&self.workload.name],
        }
    }
}

impl Intent {
    /// Returns the ports of all workloads, each with the name of its service.
    pub fn service_ports(&self) -> impl Iterator<Item = (&str, &Component, &Port)> {
        self.workloads.iter().flat_map(|component| {
            component.workload.ports.iter().map(move |port| {
                let service =
                    component.port_sources.get(&port.name).map_or(&component.workload.name, |source| &source.service);
                (service.as_str(), component, port)
            })
        })
    }

    /// Finds a service by its name, also as the compose file spells it. `NAME-2` is the second of several replicas.
    pub fn find_service(&self, name: &str) -> Option<ServicePlace> {
        let find = |name: &str| {
            self.workloads.iter().find_map(|component| {
                let names = component.service_names();
                let found = names.iter().find(|known| **known == name)?;
                Some((component, (names.len() > 1).then(|| (*found).to_owned())))
            })
        };
        let find = |name: &str| find(name).or_else(|| find(&label(name)));
        if let Some((component, container)) = find(name) {
            return Some(ServicePlace { workload: component.workload.name.clone(), container });
        }
        let (stem, number) = name.rsplit_once('-')?;
        let (component, container) = find(stem)?;
        let number = number.parse().ok().filter(|number| (1..=component.replicas).contains(number))?;
        (component.replicas > 1).then(|| ServicePlace { workload: component.replica_name(number), container })
    }
}
