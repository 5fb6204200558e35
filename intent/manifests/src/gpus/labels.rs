//! The labels by which clusters describe the GPUs of their machines, as conditions on offers.

use k8s_openapi::api::core::v1::NodeSelectorRequirement as Rule;
use kernel::Quantity;
use rear_proto::{
    gpu::{GpuFilter, Share, Version},
    selector::{Bounds, WordTest},
};

use super::{shared_as, slice_filters};
use crate::report::At;

/// NVIDIA's generations, with their first and last compute capability.
const FAMILIES: [(&str, &str, &str); 9] = [
    ("kepler", "3.0", "3.7"),
    ("maxwell", "5.0", "5.3"),
    ("pascal", "6.0", "6.2"),
    ("volta", "7.0", "7.2"),
    ("turing", "7.5", "7.5"),
    ("ampere", "8.0", "8.7"),
    ("ada-lovelace", "8.9", "8.9"),
    ("hopper", "9.0", "9.0"),
    ("blackwell", "10.0", "12.9"),
];
/// Words in Google's names of accelerators that no driver has in a model.
const CLOUD_WORDS: [&str; 3] = ["-mega", "-141gb", "-vws"];
/// Higher than any number after the first dot of a version.
const LAST_MINOR: u32 = 999;

/// The fact that a label states.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fact {
    Model,
    /// In MiB.
    Memory,
    Family,
    ComputeMajor,
    ComputeMinor,
    Driver,
    DriverMajor,
    /// The number of users that take turns on a card.
    Replicas,
    /// One about the machine, which offers don't state.
    Machine,
}

fn fact_of(label: &str) -> Option<Fact> {
    Some(match label {
        "nvidia.com/gpu.product"
        | "amd.com/gpu.product"
        | "amd.com/gpu.product-name"
        | "gpu.intel.com/product"
        | "cloud.google.com/gke-accelerator"
        | "eks.amazonaws.com/instance-gpu-name"
        | "k8s.amazonaws.com/accelerator"
        | "karpenter.k8s.aws/instance-gpu-name" => Fact::Model,
        "nvidia.com/gpu.memory" => Fact::Memory,
        "nvidia.com/gpu.family" => Fact::Family,
        "nvidia.com/gpu.compute.major" => Fact::ComputeMajor,
        "nvidia.com/gpu.compute.minor" => Fact::ComputeMinor,
        "nvidia.com/cuda.driver-version.full" => Fact::Driver,
        "nvidia.com/cuda.driver-version.major" | "nvidia.com/cuda.driver.major" => Fact::DriverMajor,
        "nvidia.com/gpu.replicas" => Fact::Replicas,
        "nvidia.com/gpu.count"
        | "nvidia.com/gpu.present"
        | "nvidia.com/mig.strategy"
        | "cloud.google.com/gke-gpu-driver-version" => Fact::Machine,
        _ => return None,
    })
}

/// Returns whether a label of machines is about their GPUs.
#[must_use]
pub fn is_gpu_label(label: &str) -> bool {
    fact_of(label).is_some()
}

/// Returns the conditions for the GPUs of machines on which a label has a value; `None` if no GPU has it.
#[must_use]
pub fn gpu_label_filters(label: &str, value: &str) -> Option<Vec<GpuFilter>> {
    one_of(fact_of(label)?, &[value.to_owned()]).ok()
}

/// Returns the conditions that a pod's rules for these labels stand for, each with its field.
pub(crate) fn read(rules: &[(Rule, At)]) -> Vec<(GpuFilter, &At)> {
    let only_value = |fact: Fact| {
        let mut rules = rules.iter().map(|(rule, _)| rule).filter(|rule| fact_of(&rule.key) == Some(fact));
        rules.find_map(|rule| rule.values.as_ref().filter(|all| rule.operator == "In" && all.len() == 1)?.first())
    };
    let capability = only_value(Fact::ComputeMajor).zip(only_value(Fact::ComputeMinor));
    let mut found = Vec::new();
    for (Rule { key, operator, values }, at) in rules {
        let Some(fact) = fact_of(key) else { continue };
        let values = values.as_deref().unwrap_or_default();
        let filters = match (fact, operator.as_str(), capability) {
            (_, "Exists" | "DoesNotExist", _) => continue,
            (Fact::ComputeMinor, "In", Some((major, minor))) => {
                version(&format!("{major}.{minor}")).map(|both| vec![GpuFilter::Compute(Bounds::Match(both))])
            }
            (Fact::Machine, ..) => Ok(Vec::new()),
            (Fact::ComputeMinor, ..) => {
                Err(format!("'{key}' can only have one value, together with one of 'nvidia.com/gpu.compute.major'"))
            }
            (_, "In", _) => one_of(fact, values),
            (Fact::Model, "NotIn", _) if !values.is_empty() => Ok(vec![none_of(values)]),
            (_, "Gt" | "Lt", _) => beyond(fact, operator == "Gt", values),
            _ => Err(format!("the rule {operator} is not supported for '{key}': use In")),
        };
        match filters {
            Ok(filters) if filters.is_empty() => at.note("left out: this rule can't be used to select GPUs"),
            Ok(filters) => found.extend(filters.into_iter().map(|filter| (filter, at))),
            Err(why) => at.refuse(why),
        }
    }
    found
}

/// Returns the conditions for a label with one of these values.
fn one_of(fact: Fact, values: &[String]) -> Result<Vec<GpuFilter>, String> {
    if values.is_empty() || values.iter().any(String::is_empty) {
        return Err("the value is missing".to_owned());
    }
    let filter = match fact {
        Fact::Model => return Ok(models(values)),
        Fact::Machine | Fact::ComputeMinor => return Ok(Vec::new()),
        Fact::Memory => {
            let (low, high) = span(values, number)?;
            GpuFilter::Memory(between(mebibytes(low), mebibytes(high)))
        }
        Fact::Family => {
            let (low, high) = series(values, family)?;
            GpuFilter::Compute(between(version(FAMILIES[low as usize].1)?, version(FAMILIES[high as usize].2)?))
        }
        Fact::ComputeMajor | Fact::DriverMajor => {
            let (low, high) = series(values, number)?;
            let bounds = between(version(&low.to_string())?, version(&format!("{high}.{LAST_MINOR}"))?);
            if fact == Fact::ComputeMajor { GpuFilter::Compute(bounds) } else { GpuFilter::Driver(bounds) }
        }
        Fact::Driver => match values {
            [value] => GpuFilter::Driver(Bounds::Match(version(value)?)),
            _ => return Err("only one driver version can be selected: remove the others".to_owned()),
        },
        Fact::Replicas => match span(values, number)? {
            (_, ..=1) => GpuFilter::Share(WordTest::NotIn(vec![Share::TimeSliced.name().to_owned()])),
            (2.., _) => shared_as(Share::TimeSliced),
            _ => return Ok(Vec::new()),
        },
    };
    Ok(vec![filter])
}

/// Returns the conditions for a label whose number is above or below a value.
fn beyond(fact: Fact, is_above: bool, values: &[String]) -> Result<Vec<GpuFilter>, String> {
    let [value] = values else { return Err("the operators Gt and Lt need exactly one value".to_owned()) };
    let value = number(value)?;
    let next = value.saturating_add(1);
    let last = value.saturating_sub(1);
    let versions = match is_above {
        true => Bounds::AtLeast(version(&next.to_string())?),
        false => Bounds::AtMost(version(&format!("{last}.{LAST_MINOR}"))?),
    };
    Ok(match fact {
        Fact::Memory if is_above => vec![GpuFilter::Memory(Bounds::AtLeast(mebibytes(next)))],
        Fact::Memory => vec![GpuFilter::Memory(Bounds::AtMost(mebibytes(last)))],
        Fact::ComputeMajor => vec![GpuFilter::Compute(versions)],
        Fact::DriverMajor => vec![GpuFilter::Driver(versions)],
        Fact::Replicas | Fact::Machine | Fact::ComputeMinor => Vec::new(),
        Fact::Model | Fact::Family | Fact::Driver => {
            return Err("this label is not numeric: use the operator In".to_owned());
        }
    })
}

/// Returns the conditions for one of these products. The end of a product's name tells how its card is shared.
fn models(products: &[String]) -> Vec<GpuFilter> {
    let (mut names, shares): (Vec<_>, Vec<_>) = products.iter().map(|product| split_product(product)).unzip();
    let test = if names.len() == 1 { WordTest::Is(names.remove(0)) } else { WordTest::In(names) };
    let common = shares.iter().flatten().filter(|filter| shares.iter().all(|share| share.contains(filter)));
    let mut filters = vec![GpuFilter::Model(test)];
    for filter in common {
        if !filters.contains(filter) {
            filters.push(filter.clone());
        }
    }
    filters
}

fn none_of(products: &[String]) -> GpuFilter {
    GpuFilter::Model(WordTest::NotIn(products.iter().map(|product| split_product(product).0).collect()))
}

/// Returns the model in the name of a product, and the conditions on its share.
fn split_product(product: &str) -> (String, Vec<GpuFilter>) {
    if let Some(shared) = product.strip_suffix("-SHARED") {
        let model = shared.split_once("-MIG-").map_or(shared, |(model, _)| model);
        return (model.to_owned(), vec![shared_as(Share::TimeSliced)]);
    }
    match product.split_once("-MIG-").and_then(|(model, profile)| Some((model, slice_filters(profile)?))) {
        Some((model, filters)) => (model.to_owned(), filters.into()),
        None => (CLOUD_WORDS.iter().fold(product.to_owned(), |name, word| name.replace(word, "")), Vec::new()),
    }
}

/// Returns the lowest and the highest value.
fn span(values: &[String], read: fn(&str) -> Result<u32, String>) -> Result<(u32, u32), String> {
    values.iter().try_fold((u32::MAX, 0), |(low, high), text| read(text).map(|value| (low.min(value), high.max(value))))
}

/// Returns the lowest and the highest value, if none between them is missing.
fn series(values: &[String], read: fn(&str) -> Result<u32, String>) -> Result<(u32, u32), String> {
    let (low, high) = span(values, read)?;
    if !(low..high).all(|between| values.iter().any(|text| read(text) == Ok(between))) {
        return Err("the values must be consecutive: add the missing values, or keep only one value".to_owned());
    }
    Ok((low, high))
}

fn between<T: PartialEq>(low: T, high: T) -> Bounds<T> {
    if low == high { Bounds::Match(low) } else { Bounds::Between(low, high) }
}

fn family(name: &str) -> Result<u32, String> {
    let found = (0..).zip(FAMILIES).find(|(_, (known, ..))| known.eq_ignore_ascii_case(name));
    let all = || FAMILIES.map(|(name, ..)| name).join(", ");
    found.map(|(number, _)| number).ok_or_else(|| format!("'{name}' is not a GPU family: use one of {}", all()))
}

/// Returns the name of the generation with a compute capability.
#[must_use]
pub fn gpu_family(compute: &Version) -> Option<&'static str> {
    let has = |first: &str, last: &str| Some(version(first).ok()? <= *compute && *compute <= version(last).ok()?);
    FAMILIES.into_iter().find(|(_, first, last)| has(first, last) == Some(true)).map(|(name, ..)| name)
}

fn number(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("'{text}' is not a whole number: write this label's value without a unit"))
}

fn version(text: &str) -> Result<Version, String> {
    text.parse().map_err(|error| format!("'{text}': {error}"))
}

fn mebibytes(number: u32) -> Quantity {
    Quantity::bytes(u64::from(number) << 20)
}
