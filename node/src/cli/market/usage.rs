//! `tombolo usage`: prints hours and costs as a table, CSV or JSON.

mod figures;
mod receipts;

use std::path::PathBuf;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use client::routes;
use daemon::api::schema::UsageSum;

use self::figures::rounded;
use crate::{
    cells::Cell as _,
    cli::{Global, output::response},
    terminal::{
        self,
        Narrowing::{self, Cut, HideUsual},
    },
};

const NARROWINGS: &[Narrowing] =
    &[HideUsual("USER", "-"), HideUsual("GPU-H", "0"), HideUsual("AMOUNT", "-"), Cut("PARTNER", 8), Cut("USER", 8)];

#[derive(Debug, Args)]
pub(crate) struct UsageArgs {
    /// Only this month, such as 2027-01
    #[arg(long, conflicts_with_all = ["from", "to"])]
    month: Option<String>,
    /// The first month or day, such as 2027-01 or 2027-01-15
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// The last month or day
    #[arg(long, value_name = "DATE")]
    to: Option<String>,
    /// Group by these columns, separated by commas
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', default_value = "month,partner,user")]
    by: Vec<Group>,
    /// Only the capacity lent to or borrowed from this partner or domain member
    #[arg(long, value_name = "NAME")]
    partner: Option<String>,
    /// Only the usage of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Leave out your usage at your lab's node
    #[arg(long, conflicts_with_all = ["receipts", "verify"])]
    here: bool,
    /// Print CSV for a spreadsheet
    #[arg(long)]
    csv: bool,
    /// Show the monthly usage totals that you and each partner have signed. With --json, print a file that anybody can
    /// verify
    #[arg(long, conflicts_with_all = ["by", "user", "csv"])]
    receipts: bool,
    /// Verify a file from `tombolo --json usage --receipts`, or - for standard input; needs no daemon
    #[arg(long, value_name = "FILE", conflicts_with_all = ["month", "from", "to", "by", "partner", "user", "csv", "receipts"])]
    verify: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Group {
    Month,
    Day,
    Partner,
    User,
}

impl Group {
    const fn name(self) -> &'static str {
        match self {
            Self::Month => "month",
            Self::Day => "day",
            Self::Partner => "partner",
            Self::User => "user",
        }
    }

    fn of(self, row: &UsageSum) -> Option<&str> {
        match self {
            Self::Month => row.month.as_deref(),
            Self::Day => row.day.as_deref(),
            Self::Partner => row.partner.as_deref(),
            Self::User => row.user.as_deref(),
        }
    }
}

pub(crate) async fn usage(global: &Global, args: UsageArgs) -> anyhow::Result<()> {
    let UsageArgs { month, from, to, mut by, partner, user, here, csv, receipts, verify } = args;
    if let Some(file) = verify {
        return receipts::verify(global, &file);
    }
    ensure!(!(csv && global.json()), "--csv cannot be combined with another output format: choose one");
    by.sort_unstable();
    by.dedup();
    let groups = by.iter().map(|group| group.name()).collect::<Vec<_>>().join(",");
    let filters = [("from", from.or(month.clone())), ("to", to.or(month)), ("partner", partner), ("user", user)];
    let mut path = if receipts { routes::receipts().path } else { routes::usage().with_query("by", &groups).path };
    for (field, value) in &filters {
        path = path.with_optional(field, value.as_ref());
    }
    if receipts {
        return receipts::show(global, path, filters[2].1.as_deref()).await;
    }
    let response = global.client()?.get(path.with_optional("here", here.then_some(true))).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    let rows: Vec<UsageSum> = response::read(&response)?;
    if csv {
        terminal::print_line(&format!("{groups},direction,core_hours,gib_hours,gpu_hours,amount,currency"))?;
        rows.iter().try_for_each(|row| terminal::print_line(&csv_line(&by, row)))?;
    } else if !rows.is_empty() {
        print_table(&by, &rows)?;
    } else if filters.iter().any(|(_, value)| value.is_some()) {
        terminal::print_line("no usage matches these options: run `tombolo usage` to list all usage")?;
    } else {
        terminal::print_line("there is no usage yet")?;
    }
    Ok(())
}

fn print_table(by: &[Group], rows: &[UsageSum]) -> std::io::Result<()> {
    let groups: Vec<_> = by.iter().map(|group| group.name().to_uppercase()).collect();
    let headings = groups.iter().map(String::as_str).chain(["DIRECTION", "CORE-H", "GIB-H", "GPU-H", "AMOUNT"]);
    let cells = |row: &UsageSum| {
        let groups = by.iter().map(|group| group.of(row).unwrap_or("-").cell());
        let hours = [row.core_hours, row.gib_hours, row.gpu_hours].map(rounded);
        let amount = row.currency.map(|currency| format!("{} {currency}", rounded(row.amount.0 as f64 / 1e6)));
        groups.chain([row.direction.cell()]).chain(hours).chain([amount.cell()]).collect()
    };
    let cells: Vec<_> = rows.iter().map(cells).collect();
    terminal::table(&headings.collect::<Vec<_>>(), &cells, NARROWINGS, terminal::width())
}

fn csv_line(by: &[Group], row: &UsageSum) -> String {
    let groups = by.iter().map(|group| match group {
        Group::Month | Group::Day => group.of(row).map(terminal::escape_controls).unwrap_or_default(),
        Group::Partner | Group::User => group.of(row).map(csv_text).unwrap_or_default(),
    });
    let hours = [row.core_hours, row.gib_hours, row.gpu_hours].map(|hours| hours.to_string());
    let money = [row.amount.to_string(), row.currency.map(|currency| currency.to_string()).unwrap_or_default()];
    groups.chain([csv_text(&row.direction)]).chain(hours).chain(money).collect::<Vec<_>>().join(",")
}

/// Returns a CSV field that a spreadsheet reads as text. Quotes don't ensure that, but a leading apostrophe does.
fn csv_text(name: &str) -> String {
    // In many countries, spreadsheets split lines at semicolons, and then ignore the quotes.
    let text = terminal::escape_controls(name).replace('\t', " ").replace(';', ";'");
    let text = if looks_like_value(&text) { format!("'{text}") } else { text };
    if text.chars().all(|c| c.is_alphanumeric() || "'-_.".contains(c)) {
        return text;
    }
    format!("\"{}\"", text.replace('"', "\"\""))
}

/// Returns whether a spreadsheet may take a name for a formula, a number, a boolean, or a date such as `jan-2`.
fn looks_like_value(name: &str) -> bool {
    const MONTHS: &str = "january february march april may june july august september october november december";
    let name = name.to_lowercase();
    let word = name.trim_end_matches(|c: char| !c.is_alphabetic());
    let is_date = (3..name.len()).contains(&word.len()) && MONTHS.split(' ').any(|month| month.starts_with(word));
    !name.starts_with(char::is_alphabetic) || is_date || matches!(&*name, "true" | "false")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text_in_a_spreadsheet() {
        for name in ["mira", "lab-2", "jan", "zoë"] {
            assert_eq!(csv_text(name), name);
        }
        for name in ["-a1", "007", "1e5", "3-4", "TRUE", "jan-2", "sept1"] {
            assert_eq!(csv_text(name), format!("'{name}"));
        }
        for name in ["=1+1", "+1", "@a", " =1"] {
            assert_eq!(csv_text(name), format!("\"'{name}\""));
        }
        assert_eq!(csv_text("a,\"b\";=1"), "\"a,\"\"b\"\";'=1\"");
        assert!(!csv_text("a\r\n\t=1").contains(char::is_control));
    }
}
