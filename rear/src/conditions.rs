//! A selector as it appears in messages for people.

use rear_proto::{
    Selector,
    selector::{Field, Filter, WordTest},
};

/// Lists a selector's conditions, without those that nearly every workload has and nearly every offer meets.
pub fn conditions(selector: &Selector) -> String {
    let usual = [
        Filter::Word(Field::Kind, WordTest::Is("K8Slice".to_owned())),
        manager_messages::Ability::NoServers.excluded(),
    ];
    let filters = selector.filters.iter().filter(|filter| !usual.contains(filter));
    filters.map(Filter::to_string).collect::<Vec<_>>().join(", ")
}
