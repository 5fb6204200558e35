//! Texts that users write.

use std::{fmt::Display, path::Path, str::FromStr};

use kernel::{ContractId, Digest, FlavourId, IntentId, NodeId, Quantity, Span};
use orchestrator::{Intent, intent::Image};
use rear_proto::{
    Currency, Money, Period, Rate, Selector,
    governance::Policy,
    operator::{Country, Geo},
    pod::{Bundle, Pod},
    price::Margin,
};

/// Returns the text of an input; a check of texts ignores other bytes.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_default()
}

/// Checks that a value that was read from a text is the same after it was printed and read again.
fn survives_printing<T: FromStr<Err: Display> + Display + PartialEq>(text: &str) {
    match text.parse::<T>() {
        Ok(value) => {
            let printed = value.to_string();
            let again = printed.parse::<T>().map_err(|error| error.to_string());
            assert!(again.is_ok_and(|again| again == value), "'{text}' is printed as '{printed}'");
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Selectors: the text form and its limits.
pub(crate) fn selectors(bytes: &[u8]) {
    let text = text(bytes);
    survives_printing::<Selector>(text);
    if let Ok(selector) = text.parse::<Selector>() {
        // A selector that contradicts itself can be written, but not sent.
        let _ = selector.validate();
    }
}

/// Quantities, prices, times and the other values in a word.
pub(crate) fn quantities(bytes: &[u8]) {
    let text = text(bytes);
    survives_printing::<Quantity>(text);
    survives_printing::<Span>(text);
    survives_printing::<Money>(text);
    survives_printing::<Rate>(text);
    survives_printing::<Margin>(text);
    survives_printing::<Currency>(text);
    survives_printing::<Geo>(text);
    survives_printing::<Country>(text);
    survives_printing::<NodeId>(text);
    survives_printing::<ContractId>(text);
    survives_printing::<FlavourId>(text);
    survives_printing::<IntentId>(text);
    let _ = (text.parse::<Period>(), text.parse::<Policy>());
}

/// Intents, as files and as JSON.
pub(crate) fn intents(bytes: &[u8]) {
    let text = text(bytes);
    match orchestrator::parse_many(text) {
        Ok(intents) => intents.into_iter().for_each(|parsed| {
            let resolved = parsed.resolve(|path| Ok::<_, ()>((Digest::of(path.as_bytes()), 1)));
            check_intent(&resolved.unwrap_or_else(|()| unreachable!("each file has a digest")));
        }),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
    if let Ok(intent) = serde_json::from_str::<Intent>(text)
        && intent.check().is_ok()
    {
        check_intent(&intent);
    }
}

/// Kubernetes objects.
pub(crate) fn manifests(bytes: &[u8]) {
    let text = text(bytes);
    let _ = manifests::is_kubernetes(text);
    match manifests::convert("app", &[("app.yaml".to_owned(), text.to_owned())], || [7; 32]) {
        Ok(application) => check_application(&application.intent, &application.bundles),
        Err(errors) => assert!(!errors.to_string().is_empty()),
    }
}

/// Compose projects: the input has the texts of their files, with a zero byte between two.
pub(crate) fn compose(bytes: &[u8]) {
    const PRIVATE: &str = "outside of the project";
    let mut machine = compose::Memory::default();
    let names = ["compose.yaml", ".env", "compose.override.yaml", "other/compose.yaml", "other/.env"];
    for (name, text) in names.iter().zip(text(bytes).split('\0')) {
        machine.files.insert(Path::new("/home/app").join(name), text.into());
    }
    machine.files.insert("/home/key".into(), format!("KEY={PRIVATE}").into());
    machine.variables.insert("HOME".to_owned(), "/home".to_owned());
    let _ = compose::is_compose(text(bytes));
    let files = compose::files_in(Path::new("/home/app"), &machine).unwrap_or_default().into_iter();
    let files = files.filter_map(|path| Some((path.clone(), compose::Machine::text(&machine, &path).ok()?)));
    match compose::convert(&compose::Project::new(files.collect(), Some("/home/app".into())), &machine, || [7; 32]) {
        Ok(application) => {
            check_application(&application.intent, &application.bundles);
            assert!(application.bundles.iter().all(|bundle| !String::from_utf8_lossy(bundle).contains(PRIVATE)));
        }
        Err(errors) => assert!(!errors.to_string().is_empty()),
    }
}

/// Checks that providers can read the pods and the bundles of an accepted application.
fn check_application(intent: &Intent, bundles: &[Vec<u8>]) {
    check_intent(intent);
    for bundle in bundles {
        assert!(Bundle::decode(bundle).is_ok());
    }
    for component in &intent.workloads {
        if let Image::Pod(pod) = &component.workload.image {
            assert_eq!(Pod::from_json(&pod.to_json()).as_ref(), Ok(&**pod));
        }
    }
}

/// Checks that an accepted intent is within its limits, and the same after it was written as JSON and read again.
fn check_intent(intent: &Intent) {
    assert_eq!(intent.check().map_err(|invalid| invalid.why), Ok(()));
    let written = serde_json::to_string(intent).unwrap_or_default();
    let again = serde_json::from_str::<Intent>(&written).map_err(|error| error.to_string());
    assert_eq!(again.as_ref(), Ok(intent), "{written}");
}
