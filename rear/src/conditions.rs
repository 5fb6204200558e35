//! A selector as it appears in messages for people.

use rear_proto::{
    Selector,
    selector::{Field, Filter, WordTest},
};

/// Lists a selector's conditions, without the kind of offer that every workload needs.
pub fn conditions(selector: &Selector) -> String {
    let usual = Filter::Word(Field::Kind, WordTest::Is("K8Slice".to_owned()));
    let filters = selector.filters.iter().filter(|filter| **filter != usual);
    filters.map(Filter::to_string).collect::<Vec<_>>().join(", ")
}
