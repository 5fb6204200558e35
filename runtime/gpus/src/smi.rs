//! Runs `nvidia-smi`, and reads its output.
//!
//! A child process needs no library in this one, and survives an update of the driver.

use std::{collections::BTreeMap, path::Path, process::Stdio, str::FromStr, time::Duration};

use kernel::Quantity;
use rear_proto::gpu::{Description, Fault, GpuUsage, Vendor};
use tokio::process::Command;

/// The fields that don't change.
const FACTS: &str = "uuid,name,memory.total,driver_version,compute_cap,mig.mode.current";
/// The fields of use and health, in a query of their own: a driver refuses a whole query for one field that it doesn't know.
const STATE: &str = "uuid,utilization.gpu,memory.used,temperature.gpu,clocks_throttle_reasons.hw_thermal_slowdown,\
                     ecc.errors.uncorrected.volatile.total";
const FORMAT: &str = "--format=csv,noheader,nounits";
/// The exit code without access to the driver.
const NO_DRIVER: i32 = 9;
/// The exit code for a card that has fallen off the bus.
const LOST: i32 = 15;
/// Without the persistence daemon, the program first wakes each card, which takes seconds.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A card as the driver reports it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Card {
    pub(crate) uuid: String,
    pub(crate) description: Description,
    /// Whether it is divided into slices, and can't be used whole.
    pub(crate) is_sliced: bool,
    /// Whether it uses the machine's memory, like a Jetson or a GB10.
    pub(crate) shares_memory: bool,
    pub(crate) usage: GpuUsage,
    pub(crate) fault: Option<Fault>,
}

/// A slice of a card.
#[derive(Debug, Clone)]
pub(crate) struct Slice {
    /// Its names in CDI files: its UUID, and the indexes of its card and of itself.
    pub(crate) names: [String; 3],
    /// The UUID of its card.
    pub(crate) card: String,
    /// Its size, such as `1g.5gb`.
    pub(crate) profile: String,
}

/// Returns the cards that work, in the order of their indexes; `None` if the driver doesn't answer. `known` are the UUIDs of
/// all cards.
pub(crate) async fn cards(program: &Path, known: &[&str]) -> Option<Vec<Card>> {
    let (code, mut found) = query(program, None).await?;
    if !matches!(code, Some(0 | NO_DRIVER)) {
        // One lost card can fail the query for all.
        found.clear();
        for uuid in known {
            found.extend(query(program, Some(uuid)).await?.1);
        }
    }
    (matches!(code, Some(0 | LOST)) || !found.is_empty()).then_some(found)
}

async fn query(program: &Path, uuid: Option<&str>) -> Option<(Option<i32>, Vec<Card>)> {
    let ask = async |fields: &str| {
        let mut args = vec![format!("--query-gpu={fields}"), FORMAT.to_owned()];
        args.extend(uuid.map(|uuid| format!("--id={uuid}")));
        run(program, &args).await
    };
    let (code, facts) = ask(FACTS).await?;
    let mut cards: Vec<_> = rows(&facts).map(card).collect();
    if !cards.is_empty() {
        let (_, state) = ask(STATE).await.unwrap_or_default();
        let states: BTreeMap<_, _> = rows(&state).map(|row| (row[0], row)).collect();
        for card in &mut cards {
            (card.usage, card.fault) = states.get(card.uuid.as_str()).copied().map(use_and_fault).unwrap_or_default();
        }
    }
    Some((code, cards))
}

/// Returns the compute processes, each with the names that CDI files may give its card, its id and its bytes.
pub(crate) async fn processes(program: &Path) -> Option<Vec<([String; 3], u32, u64)>> {
    let ask = async |query: &str| run(program, &[query.to_owned(), FORMAT.to_owned()]).await;
    let (_, cards) = ask("--query-gpu=uuid,index").await?;
    let (_, processes) = ask("--query-compute-apps=gpu_uuid,pid,used_memory").await?;
    let process = |[uuid, id, memory]: [&str; 3]| {
        let [_, index] = rows(&cards).find(|[card, _]| *card == uuid)?;
        let names = [uuid, index, &format!("gpu{index}")].map(|name| format!("nvidia.com/gpu={name}"));
        Some((names, number(id)?, mebibytes(memory)?))
    };
    Some(rows(&processes).filter_map(process).collect())
}

/// Returns the slices of all cards.
pub(crate) async fn slices(program: &Path) -> Option<Vec<Slice>> {
    let (_, text) = run(program, &["-L".to_owned()]).await.filter(|(code, _)| *code == Some(0))?;
    let mut slices = Vec::new();
    let mut card = ("", "");
    for line in text.lines() {
        let words: Vec<_> = line.split([' ', '\t', ':', '(', ')']).filter(|word| !word.is_empty()).collect();
        match words[..] {
            ["GPU", index, .., uuid] => card = (index, uuid),
            ["MIG", profile, "Device", index, .., uuid] => {
                let names = [uuid.to_owned(), format!("{}:{index}", card.0), format!("mig{}:{index}", card.0)];
                slices.push(Slice { names, card: card.1.to_owned(), profile: profile.to_owned() });
            }
            _ => {}
        }
    }
    Some(slices)
}

/// Returns the exit code and the output; `None` if the program is missing or hangs.
async fn run(program: &Path, args: &[String]) -> Option<(Option<i32>, String)> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await.ok()?.ok()?;
    Some((output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned()))
}

/// Returns the lines about cards. Errors are in the same output, and a Jetson's UUID lacks the prefix `GPU-`.
fn rows<const N: usize>(text: &str) -> impl Iterator<Item = [&str; N]> {
    let rows = text.lines().filter_map(|line| line.split(',').map(str::trim).collect::<Vec<_>>().try_into().ok());
    rows.filter(|row: &[&str; N]| !row[0].contains(' '))
}

/// A value that the card lacks is `[N/A]`, or another text in brackets.
fn number<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

fn mebibytes(text: &str) -> Option<u64> {
    number::<u32>(text).map(|count| u64::from(count) << 20)
}

fn card([uuid, name, memory, driver, compute, mig]: [&str; 6]) -> Card {
    let description = Description {
        model: crate::model(name).filter(|name| !name.starts_with('[')),
        memory: mebibytes(memory).map(Quantity::bytes),
        vendor: Some(Vendor::Nvidia),
        driver: number(driver),
        compute: number(compute),
        ..Description::default()
    };
    let is_sliced = mig == "Enabled";
    let shares_memory = matches!(memory.trim_matches(['[', ']']), "N/A" | "Not Supported");
    Card { uuid: uuid.to_owned(), description, is_sliced, shares_memory, ..Card::default() }
}

fn use_and_fault([_, busy, used, celsius, slowdown, errors]: [&str; 6]) -> (GpuUsage, Option<Fault>) {
    let has_errors = number::<u64>(errors).is_some_and(|count| count > 0);
    let fault =
        has_errors.then_some(Fault::MemoryErrors).or_else(|| (slowdown == "Active").then_some(Fault::Overheated));
    (GpuUsage { busy_percent: number(busy), memory_used: mebibytes(used), celsius: number(celsius) }, fault)
}
