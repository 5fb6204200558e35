//! Changes single settings in the configuration file of an existing node, and keeps the rest of its text.
//!
//! Each function returns `None` if the result is no valid configuration, as with a value over several lines.

use rear::offer::Offer;
use rear_proto::{Kind, price::Rate};

use super::{super::Config, offers};

/// Returns the text with a value for a setting; the top level is the section without a name.
pub fn with_setting(text: &str, section: &str, key: &str, value: impl Into<toml::Value>) -> Option<String> {
    let setting = format!("{key} = {}", value.into());
    let mut lines = in_sections(text);
    let names_it = |line: &str| line.trim().strip_prefix(key).is_some_and(|rest| rest.trim_start().starts_with('='));
    let find = |prefix: &str| {
        lines.iter().position(|(of, line)| *of == section && line.strip_prefix(prefix).is_some_and(names_it))
    };
    let header = format!("[{section}]");
    // A setting at its default is a comment.
    match (find("").or_else(|| find("# ")), lines.iter().position(|(of, _)| *of == section)) {
        (Some(line), _) => lines[line].1 = &setting,
        (None, _) if section.is_empty() => lines.insert(0, (section, &setting)),
        (None, Some(header)) => lines.insert(header + 1, (section, &setting)),
        (None, None) => lines.extend([(section, &*header), (section, &*setting)]),
    }
    checked(lines.into_iter().flat_map(|(_, line)| [line, "\n"]).collect())
}

/// Returns the text with further offers.
pub fn with_offers(text: &str, new: &[Offer]) -> Option<String> {
    let mut text = text.to_owned();
    offers::write(&mut text, new);
    checked(text)
}

/// Returns the text with a price for each offer that runs workloads.
pub fn with_price(text: &str, rate: &Rate) -> Option<String> {
    let runs_workloads = |offer: &Offer| matches!(offer.kind, Kind::K8Slice(_));
    let mut to_change = Config::parse(text).ok()?.offer.iter().map(runs_workloads).collect::<Vec<_>>().into_iter();
    let mut changed = String::new();
    let mut is_changed = false;
    for (section, line) in in_sections(text) {
        if line.trim() == "[[offer]]" {
            is_changed = to_change.next()?;
        }
        let key = line.split_once('=').map(|(key, _)| key.trim()).filter(|_| is_changed && section == "offer.price");
        changed += &match key {
            Some("amount") => format!("amount = \"{}\"\n", rate.amount),
            Some("currency") => format!("currency = \"{}\"\n", rate.currency),
            Some("period") => format!("period = \"{}\"\n", rate.period.name()),
            Some(_) | None => format!("{line}\n"),
        };
    }
    let offers = Config::parse(&changed).ok()?.offer;
    let has_it = |Offer { price, .. }: &Offer| {
        (price.amount, price.currency, price.period) == (rate.amount, rate.currency, rate.period)
    };
    offers.iter().filter(|offer| runs_workloads(offer)).all(has_it).then_some(changed)
}

/// Returns each line with the name of its section.
fn in_sections(text: &str) -> Vec<(&str, &str)> {
    let mut section = "";
    let with_section = text.lines().map(|line| {
        if let Some(header) = line.trim().strip_prefix('[') {
            section = header.trim_start_matches('[').split(']').next().unwrap_or_default();
        }
        (section, line)
    });
    with_section.collect()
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
        assert_eq!(with_setting("listen = [\n  \"/ip4/127.0.0.1/tcp/0\",\n]\n", "", "listen", vec!["x"]), None);
    }

    #[test]
    fn added_offers_get_a_price() {
        let text = with_offers(&Config::default().to_text(), &changed().offer).unwrap();
        let rate: Rate = "1.5USD/d".parse().unwrap();
        let price = Config::parse(&with_price(&text, &rate).unwrap()).unwrap().offer.remove(0).price;
        assert_eq!((price.amount, price.currency, price.period), (rate.amount, rate.currency, rate.period));
    }
}
