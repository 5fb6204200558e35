//! `tombolo usage --receipts` and `--verify`: shows signed monthly sums, and verifies a file of them.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context as _, bail};
use client::routes::{self, ApiPath};
use daemon::api::schema::{ApiError, ListedPartner, Receipt, ReceiptSide, SignedHours, UsageSigned};
use federation::receipt::exceeds;
use kernel::{DomainKey, Time};
use serde::Deserialize as _;
use serde_json::{Value, json};
use system::text;

use super::figures::rounded;
use crate::{
    cells::{Cell as _, count},
    cli::{Global, output::response},
    terminal::{
        self,
        Narrowing::{self, Cut, HideUsual},
    },
};

/// Enough for ten years with a hundred partners.
const MAX_FILE: usize = 64 << 20;
const NARROWINGS: &[Narrowing] =
    &[HideUsual("GPU-H", "0"), HideUsual("AMOUNT", "-"), Cut("PARTNER", 8), Cut("SIGNED (UTC)", 10)];

/// Has the usage up to now signed, and prints the receipts at a path. `partner` is the one that the path selects.
pub(super) async fn show(global: &Global, path: ApiPath, partner: Option<&str>) -> anyhow::Result<()> {
    let client = global.client()?;
    let unsigned = match client.post_empty(routes::sign_receipts()).await {
        Ok(response) => response::read::<UsageSigned>(&response)?.unsigned,
        // A token that may only read gets the receipts of the last hourly signing.
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| error.status == 403) => Vec::new(),
        Err(error) => return Err(error),
    };
    let response = client.get(path).await?;
    for name in unsigned.iter().filter(|name| partner.is_none_or(|partner| partner == *name)) {
        terminal::eprint_line(&format!(
            "note: {} hasn't signed the latest usage receipt, because it is unreachable or no longer a partner",
            name.cell()
        ));
    }
    if global.json() {
        return terminal::print_json(&response);
    }
    let receipts: Vec<Receipt> = response::read(&response)?;
    if receipts.is_empty() {
        return Ok(terminal::print_line(
            "there are no matching receipts: run `tombolo usage` to list all usage, signed or not",
        )?);
    }
    let partners = client.read(routes::partners()).await?;
    let names: BTreeMap<DomainKey, String> =
        partners.into_iter().map(|ListedPartner { partner, .. }| (partner.key, partner.name.cell())).collect();
    print_table(&receipts, |side| names.get(&side.key).cloned().unwrap_or_else(|| identity(side)))
}

fn print_table(receipts: &[Receipt], name: impl Fn(&ReceiptSide) -> String) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    let mut notes = Vec::new();
    for (receipt, is_superseded) in with_supersession(receipts) {
        let month = &receipt.month;
        let partner = name(&receipt.sides[1]);
        let signed = moment(signed_at(receipt));
        for Direction { name: direction, agreed, counted: [own, theirs], differs } in directions(receipt)? {
            if is_superseded {
                notes.push(format!(
                    "{month}, {direction}: the receipt in the table replaces an earlier one, which {partner} signed on \
                     {signed} for {}",
                    summary(agreed)
                ));
                continue;
            }
            let hours = [agreed.core_hours, agreed.gib_hours, agreed.gpu_hours].map(rounded);
            let start = [month.clone(), partner.clone(), direction.to_owned()];
            rows.push(start.into_iter().chain(hours).chain([amounts(agreed).cell(), signed.clone()]).collect());
            if differs {
                notes.push(format!(
                    "{month}, {direction}: you recorded {}, but {partner} recorded {}",
                    summary(own),
                    summary(theirs)
                ));
            }
        }
    }
    let headings = ["MONTH", "PARTNER", "DIRECTION", "CORE-H", "GIB-H", "GPU-H", "AMOUNT", "SIGNED (UTC)"];
    terminal::table(&headings, &rows, NARROWINGS, terminal::width())?;
    Ok(notes.iter().try_for_each(|note| terminal::print_line(note))?)
}

/// Verifies a file, and prints only what both sides have signed.
pub(super) fn verify(global: &Global, file: &Path) -> anyhow::Result<()> {
    const REMEDY: &str = "create one with `tombolo --json usage --receipts`";
    let name = text::shown(file);
    let text = text::read_or_stdin(file, MAX_FILE).with_context(|| format!("cannot read {name}"))?;
    let mut all = Vec::new();
    // Several files may have been joined.
    for value in serde_json::Deserializer::from_str(&text).into_iter() {
        match value.with_context(|| format!("{name} is not a JSON file of receipts ({REMEDY})"))? {
            Value::Array(many) => all.extend(many),
            one => all.push(one),
        }
    }
    if all.iter().all(|receipt| receipt.get("proof").is_none()) {
        bail!("{name} contains no receipts: {REMEDY}");
    }
    let mut receipts = Vec::new();
    for (index, value) in all.into_iter().enumerate() {
        let invalid = || format!("receipt {} in {name} is invalid", index + 1);
        let receipt = Receipt::deserialize(&value).with_context(invalid)?;
        receipt.verify().with_context(invalid)?;
        receipts.push(receipt);
    }
    if global.json() {
        return terminal::print_json(&json!({ "ok": true, "receipts": receipts }));
    }
    for (receipt, is_superseded) in with_supersession(&receipts) {
        let [one, other] = receipt.sides.each_ref().map(identity);
        let again = if is_superseded {
            " (the file has another receipt for the same usage, so count only one of them)"
        } else {
            ""
        };
        terminal::print_line(&format!(
            "{}, signed by both on {} UTC{again}:",
            receipt.month,
            moment(signed_at(receipt))
        ))?;
        for Direction { name, agreed, counted: [first, second], differs } in directions(receipt)? {
            let (provider, borrower) = if name == "lent" { (&one, &other) } else { (&other, &one) };
            terminal::print_line(&format!("  {provider} lent {borrower} {}", summary(agreed)))?;
            if differs {
                terminal::print_line(&format!(
                    "  {one} recorded {}, but {other} recorded {}",
                    summary(first),
                    summary(second)
                ))?;
            }
        }
    }
    Ok(terminal::print_line(&format!("ok: {} with valid signatures", count(receipts.len(), "receipt")))?)
}

/// The use in one direction of a receipt.
struct Direction<'a> {
    /// From the view of the first side.
    name: &'static str,
    agreed: &'a SignedHours,
    counted: [&'a SignedHours; 2],
    differs: bool,
}

/// Returns the directions in which either side has counted anything.
fn directions(receipt: &Receipt) -> anyhow::Result<Vec<Direction<'_>>> {
    let signed = receipt.verify()?;
    let [one, other] = signed.verify()?.map(|side| &side.statement.used);
    let differ = |a, b| exceeds(a, b) || exceeds(b, a);
    let [first, second] = receipt.sides.each_ref().map(|side| &side.counted);
    let agreed = &receipt.agreed;
    let both = [
        Direction {
            name: "lent",
            agreed: &agreed.lent,
            counted: [&first.lent, &second.borrowed],
            differs: differ(&one.lent, &other.borrowed),
        },
        Direction {
            name: "borrowed",
            agreed: &agreed.borrowed,
            counted: [&first.borrowed, &second.lent],
            differs: differ(&one.borrowed, &other.lent),
        },
    ];
    Ok(both.into_iter().filter(|receipt| receipt.counted != [&SignedHours::default(); 2]).collect())
}

/// Returns each receipt with whether a later one in the list is for the same month and the same two nodes.
fn with_supersession(receipts: &[Receipt]) -> impl Iterator<Item = (&Receipt, bool)> {
    let subject = |receipt: &Receipt| {
        let [one, other] = receipt.sides.each_ref().map(|side| side.node);
        (receipt.month.clone(), one.min(other), one.max(other))
    };
    let last: BTreeMap<_, _> = receipts.iter().enumerate().map(|(index, receipt)| (subject(receipt), index)).collect();
    receipts.iter().enumerate().map(move |(index, receipt)| (receipt, last.get(&subject(receipt)) != Some(&index)))
}

fn signed_at(receipt: &Receipt) -> Time {
    receipt.sides[0].signed_at.min(receipt.sides[1].signed_at)
}

fn moment(time: Time) -> String {
    let time = i64::try_from(time.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    time.map(|time| time.strftime("%Y-%m-%d %H:%M").to_string()).cell()
}

/// Names a domain with the start of its key, since it has chosen the name itself.
fn identity(side: &ReceiptSide) -> String {
    format!("{} ({})", side.domain.cell(), side.key.to_string().chars().take(16).collect::<String>())
}

fn amounts(hours: &SignedHours) -> Option<String> {
    let all = hours
        .amounts
        .iter()
        .map(|(currency, amount)| format!("{} {}", rounded(amount.0 as f64 / 1e6), currency.cell()));
    all.reduce(|sum, next| format!("{sum} + {next}"))
}

fn summary(hours: &SignedHours) -> String {
    let [cores, gib, gpus] = [hours.core_hours, hours.gib_hours, hours.gpu_hours].map(rounded);
    let cost = amounts(hours).map(|cost| format!(" for {cost}")).unwrap_or_default();
    format!("{cores} core-h, {gib} GiB-h and {gpus} GPU-h{cost}")
}
