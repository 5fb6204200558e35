//! Rewrites subscriptions to a partner's offers.

use discovery::pulls::{Detail, Interval, Pull};
use kernel::{DomainKey, FlavourId, Time};
use rear_proto::{
    Selector,
    selector::{Field, Filter, WordTest},
    wire::codec,
};

use crate::decode;

/// Turns version 1 into version 2, which can name a single flavour.
pub(crate) fn subscribe_to_all_flavours(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (pull, answered): ((DomainKey, Selector, Interval, Detail), Option<Time>) = decode(bytes)?;
    Ok(codec::encode(&(pull, None::<FlavourId>, answered)))
}

/// Turns version 2 into version 3, in which a filter on GPUs has its own variant.
pub(crate) fn unpack_gpu_filters(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (mut pull, answered): (Pull, Option<Time>) = decode(bytes)?;
    for filter in &mut pull.selector.filters {
        if let Some(on_gpus) = packed_filter(filter) {
            *filter = on_gpus;
        }
    }
    Ok(codec::encode(&(pull, answered)))
}

/// Returns the filter on GPUs that version 2 stored as `property.tombolo-filter not in ("TEXT")`.
fn packed_filter(exclusion: &Filter) -> Option<Filter> {
    let Filter::Word(Field::Property(name), WordTest::NotIn(texts)) = exclusion else { return None };
    let ([text], "tombolo-filter") = (texts.as_slice(), name.as_str()) else { return None };
    let [filter] = <[Filter; 1]>::try_from(text.parse::<Selector>().ok()?.filters).ok()?;
    matches!(filter, Filter::Gpu(_)).then_some(filter)
}
