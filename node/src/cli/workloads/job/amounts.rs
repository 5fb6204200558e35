//! Reads sizes and durations as users of Docker and Slurm type them.

use anyhow::Context as _;
use jiff::SpanRelativeTo;
use kernel::Span;

pub(super) use crate::cli::arguments::amounts::{bytes, cores, gpu_amount, gpus_of_task};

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
