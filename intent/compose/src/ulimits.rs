//! The `ulimits` of a service.

use rear_proto::pod::{Ulimit, Ulimits};

use crate::field::Field;

/// The limits that Docker knows.
const NAMES: &str = "core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack";

pub(crate) fn read(service: &Field<'_>) -> Ulimits {
    let mut ulimits = Ulimits::default();
    let Some(field) = service.get("ulimits") else { return ulimits };
    for (name, limit) in field.entries() {
        if !NAMES.split(' ').any(|known| known == name) {
            limit.refuse(format!("there is no such limit: use one of {}", NAMES.replace(' ', ", ")));
        } else if let Some(amounts) = soft_and_hard(&limit) {
            ulimits.0.insert(name.to_owned(), amounts);
        }
    }
    if !ulimits.0.is_empty() {
        field.note("these apply up to the provider's maximum, but Kubernetes clusters keep their own limits");
    }
    ulimits
}

fn soft_and_hard(limit: &Field<'_>) -> Option<Ulimit> {
    if limit.is_map() {
        return Some(Ulimit { soft: amount(&limit.required("soft")?)?, hard: amount(&limit.required("hard")?)? });
    }
    let both = amount(limit)?;
    Some(Ulimit { soft: both, hard: both })
}

fn amount(field: &Field<'_>) -> Option<u64> {
    field.parse("a whole number, or -1 for no limit", |text| match text.parse::<i64>().ok()? {
        -1 => Some(u64::MAX),
        number => number.try_into().ok(),
    })
}
