//! Changes single settings in the configuration file of an existing node, and keeps the rest of its text.
//!
//! Each function returns `None` if the result is no valid configuration.

use rear::offer::Offer;
use rear_proto::{Kind, price::Rate};
use toml_edit::{DocumentMut, Item, Value};

use super::offers;
use crate::config::{Config, RUNTIME};

/// Returns the text with a value for a setting; the top level is the section without a name.
pub fn with_setting(text: &str, section: &str, key: &str, value: impl Into<toml::Value>) -> Option<String> {
    let path = if section.is_empty() { vec![key] } else { vec![section, key] };
    let mut document: DocumentMut = text.parse().ok()?;
    if !contains(&document, &path) {
        document = with_active_default(text, &path).unwrap_or(document);
    }
    if !section.is_empty() {
        document.entry(section).or_insert_with(toml_edit::table);
    }
    set(document.as_item_mut(), &path, value.into().to_string().parse::<Value>().ok()?)?;
    checked(document.to_string())
}

/// Returns the text with further offers.
pub fn with_offers(text: &str, new: &[Offer]) -> Option<String> {
    let mut text = text.to_owned();
    offers::write(&mut text, new);
    checked(text)
}

/// Returns the text with a price for each offer that runs workloads.
pub fn with_price(text: &str, rate: &Rate) -> Option<String> {
    let mut document: DocumentMut = text.parse().ok()?;
    for (index, offer) in Config::parse(text).ok()?.offer.iter().enumerate() {
        if matches!(offer.kind, Kind::K8Slice(_)) {
            let offer = document.get_mut("offer")?.get_mut(index)?;
            set(offer, &["price", "amount"], rate.amount.to_string())?;
            set(offer, &["price", "currency"], rate.currency.to_string())?;
            set(offer, &["price", "period"], rate.period.name())?;
        }
    }
    checked(document.to_string())
}

/// Returns the text of a configuration with which a node also runs containers, and offers to run them.
pub fn with_containers(text: &str) -> Option<String> {
    let config = Config::parse(text).ok()?;
    let mut document: DocumentMut = text.parse().ok()?;
    for (index, offer) in config.offer.into_iter().enumerate() {
        if let Kind::K8Slice(slice) = offer.kind {
            let runtimes = Value::from_iter(and_containers(slice.runtimes));
            set(document.get_mut("offer")?.get_mut(index)?, &["characteristics", "runtimes"], runtimes)?;
        }
    }
    with_setting(&document.to_string(), "vfabric", "runtimes", and_containers(config.vfabric.runtimes))
}

/// Returns whether a node runs containers, and offers this with all of its capacity.
pub fn runs_containers(config: &Config) -> bool {
    let offers = config.offer.iter().all(|offer| match &offer.kind {
        Kind::K8Slice(slice) => has_containers(&slice.runtimes),
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => true,
    });
    offers && has_containers(&config.vfabric.runtimes)
}

fn has_containers(runtimes: &[String]) -> bool {
    runtimes.iter().any(|runtime| runtime == RUNTIME)
}

fn and_containers(mut runtimes: Vec<String>) -> Vec<String> {
    if !has_containers(&runtimes) {
        runtimes.push(RUNTIME.to_owned());
    }
    runtimes
}

fn contains(document: &DocumentMut, path: &[&str]) -> bool {
    path.iter().try_fold(document.as_item(), |item, key| item.get(key)).is_some()
}

/// Removes the `#` from the line that shows a setting at its default, so that the new value is below its explanation.
fn with_active_default(text: &str, path: &[&str]) -> Option<DocumentMut> {
    // Other sections may have a setting with the same key.
    text.match_indices(&format!("\n# {} =", path.last()?)).find_map(|(at, _)| {
        let (before, line) = text.split_at(at);
        let document = format!("{before}{}", line.replacen("# ", "", 1)).parse().ok()?;
        contains(&document, path).then_some(document)
    })
}

/// Sets the value at a path, and keeps a comment that follows the old one.
fn set(table: &mut Item, path: &[&str], value: impl Into<Value>) -> Option<()> {
    let item = path.iter().try_fold(table, |item, key| item.get_mut(key))?;
    let mut value = value.into();
    *value.decor_mut() = item.as_value().map(|old| old.decor().clone()).unwrap_or_default();
    *item = Item::Value(value);
    Some(())
}

fn checked(text: String) -> Option<String> {
    Config::parse(&text).is_ok_and(|config| config.check().is_ok()).then_some(text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{super::tests::changed, *};

    #[test]
    fn a_setting_is_replaced_activated_or_added() {
        for before in [&*changed().to_text(), "", "mdns = true\n[runtime] # mine\nscratch = true\n"] {
            let text = with_setting(before, "", "mdns", false).unwrap();
            let text = with_setting(&text, "runtime", "reach", vec!["a.test"]).unwrap();
            let text = with_setting(&text, "runtime", "reach", vec!["b\"c"]).unwrap();
            let mut expected = Config::parse(before).unwrap();
            (expected.mdns, expected.runtime.reach) = (false, vec!["b\"c".to_owned()]);
            assert_eq!(Config::parse(&text).unwrap().to_text(), expected.to_text());
        }
    }

    #[test]
    fn any_form_of_a_value_is_replaced_and_comments_stay() {
        let before = "# Mine.\n[runtime]\nreach = [\n  \"a.test\",\n] # Only these.\n";
        let text = with_setting(before, "runtime", "reach", vec!["b.test"]).unwrap();
        assert_eq!(text, "# Mine.\n[runtime]\nreach = [\"b.test\"] # Only these.\n");
        assert_eq!(with_setting(before, "runtime", "reach", 7), None);
    }

    #[test]
    fn a_value_takes_the_place_of_its_default() {
        let before = Config::default().to_text();
        let text = with_setting(&before, "runtime", "reach", vec!["b.test"]).unwrap();
        let changed: Vec<_> = text.lines().zip(before.lines()).filter(|(new, old)| new != old).collect();
        assert!(matches!(changed[..], [("reach = [\"b.test\"]", _)]), "{changed:?}");
    }

    #[test]
    fn containers_are_added_and_nothing_else_changes() {
        let mut expected = changed();
        let before = expected.to_text();
        let text = with_containers(&before).unwrap();
        let both = vec!["wasm".to_owned(), RUNTIME.to_owned()];
        expected.vfabric.runtimes.clone_from(&both);
        let Kind::K8Slice(slice) = &mut expected.offer[0].kind else { unreachable!() };
        slice.runtimes = both;
        assert_eq!(Config::parse(&text).unwrap().to_text(), expected.to_text());
        assert_eq!(text.lines().zip(before.lines()).filter(|(new, old)| new != old).count(), 2);
        assert_eq!(with_containers(&text).as_deref(), Some(&*text), "a second time changes nothing");
    }

    #[test]
    fn added_offers_get_a_price() {
        let text = with_offers(&Config::default().to_text(), &changed().offer).unwrap();
        let rate: Rate = "1.5USD/d".parse().unwrap();
        let price = Config::parse(&with_price(&text, &rate).unwrap()).unwrap().offer.remove(0).price;
        assert_eq!((price.amount, price.currency, price.period), (rate.amount, rate.currency, rate.period));
    }
}
