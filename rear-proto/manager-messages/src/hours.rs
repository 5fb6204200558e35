//! The lending hours in the properties of an offer. They are text for people: no node decides by them.

use rear_proto::{
    flavour::Properties,
    limits::{MAX_WORD, MAX_WORDS},
};

const HOURS: &str = "lending-hours";

/// Adds the hours to the properties, unless that would exceed a limit.
pub fn announce(properties: &mut Properties, hours: String) {
    // A supernode adds one more property, the zone.
    if hours.len() <= MAX_WORD && properties.additional.len() + 1 < MAX_WORDS {
        properties.additional.insert(HOURS.to_owned(), hours);
    }
}

/// Returns the hours, or `None` if the machine is lent at all times.
pub fn read(properties: &Properties) -> Option<&str> {
    properties.additional.get(HOURS).map(String::as_str)
}
