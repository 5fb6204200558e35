//! Recognises the servers among services that publish no ports.

use intent::{Condition, Kind};
use rear_proto::workload::Restart;

use crate::{groups::Group, service::Service};

/// Returns the kind of a group's workload, if the compose file shows it in a way that an intent can't.
pub(crate) fn stated(group: &Group<'_>, services: &[Service<'_>]) -> Option<Kind> {
    let serves = |&(number, service): &(usize, &Service<'_>)| {
        let needs = || services.iter().flat_map(|other| &other.needs).filter(|need| need.service == number);
        let mut links = services.iter().flat_map(|other| other.field.texts("links"));
        let is_used = needs().next().is_some() || links.any(|link| link.split(':').next() == Some(service.name));
        let ends =
            service.restart == Restart::Never || needs().any(|need| need.condition == Some(Condition::Succeeded));
        !ends && (is_used || service.field.get("expose").is_some())
    };
    // A script that shares its pod with a server still has work to lose.
    group.members.iter().all(serves).then_some(Kind::Server)
}
