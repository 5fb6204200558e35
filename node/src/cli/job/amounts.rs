//! Reads sizes and durations as users of Docker and Slurm type them.

use anyhow::{Context as _, ensure};
use jiff::SpanRelativeTo;
use kernel::{Quantity, Span};

/// A smaller number without a unit is too little for any program, and probably means megabytes, as in Slurm.
const LEAST_BYTES: u64 = 1_000_000;

/// Reads `2Gi`, `2GiB`, `300M`, `300MB`, or Docker's `512m` and `2g`.
pub(super) fn bytes(text: &str) -> anyhow::Result<Quantity> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let (number, unit) = (number.trim(), &text[number.len()..]);
    let upper = unit.to_uppercase();
    let suffix = match upper.split_at_checked(1) {
        Some((prefix, "I" | "IB")) => format!("{prefix}i"),
        Some((prefix, _)) if matches!(unit, "m" | "g" | "t") => format!("{prefix}i"),
        Some(("K", "" | "B")) => "k".to_owned(),
        Some(("B", "")) => String::new(),
        Some((prefix, "B")) => prefix.to_owned(),
        _ => unit.to_owned(),
    };
    let size: Quantity = format!("{number}{suffix}").parse().ok().context("use a size such as 512Mi, 4Gi or 300MB")?;
    ensure!(
        !unit.is_empty() || size.is_zero() || size.to_units() >= LEAST_BYTES,
        "a number without a unit means bytes: write {number}Mi or {number}Gi"
    );
    Ok(size)
}

/// Reads `1h30m`, `90min`, `1.5h`, or Slurm's `01:30:00` and `2-12:00:00`.
pub(super) fn span(text: &str) -> anyhow::Result<Span> {
    let other = || {
        let text = if text.contains(':') { text.replacen('-', "d ", 1) } else { text.to_owned() };
        let duration = text.parse::<jiff::Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        duration.try_into().ok().map(Span::from_std)
    };
    text.parse().ok().or_else(other).context("use a duration such as 30s, 1h30m, 2d or 01:30:00")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_of_docker_and_slurm_are_read_unless_they_are_ambiguous() {
        for (typed, meant) in [("300MB", "300M"), ("1.5 GiB", "1536Mi"), ("512m", "512Mi"), ("4G", "4G"), ("1e9", "1G")]
        {
            assert_eq!(bytes(typed).unwrap(), meant.parse().unwrap(), "{typed}");
        }
        for (typed, meant) in
            [("01:00:00", "1h"), ("48:00:00", "2d"), ("2-12:00:00", "60h"), ("1.5h", "90m"), ("5min", "5m")]
        {
            assert_eq!(span(typed).unwrap(), meant.parse().unwrap(), "{typed}");
        }
        assert!(["4000", "", "4ü", "-1G"].iter().all(|text| bytes(text).is_err()));
        assert!(["60", "10:00", "-1h", "1h ago"].iter().all(|text| span(text).is_err()));
    }
}
