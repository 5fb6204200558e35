//! The `HEALTHCHECK` of an image, as a probe.

use bollard::models::HealthConfig;
use rear_proto::pod::{Check, Probe};

/// Docker's defaults for the seconds between checks and of each one, and for the failures in a row.
const SECONDS: u32 = 30;
const FAILURES: u32 = 3;

/// Returns the probe, unless the image has none. `shell` is the image's own.
pub(super) fn probe(health: HealthConfig, shell: Option<Vec<String>>) -> Option<Probe> {
    let test = health.test?;
    let (kind, rest) = test.split_first().filter(|(_, rest)| !rest.is_empty())?;
    let start = match kind.as_str() {
        "CMD" => Vec::new(),
        "CMD-SHELL" => shell.filter(|it| !it.is_empty()).unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]),
        _ => return None,
    };
    let positive = |number: Option<i64>| u64::try_from(number?).ok().filter(|number| *number > 0);
    let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
    let seconds = |nanos| positive(nanos).map_or(SECONDS, |nanos| small(nanos.div_ceil(1_000_000_000)));
    Some(Probe {
        check: Check::Command([start, rest.to_vec()].concat()),
        delay: 0,
        period: seconds(health.interval),
        timeout: seconds(health.timeout),
        failures: positive(health.retries).map_or(FAILURES, small),
        successes: 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_of_an_image_has_the_defaults_of_docker() {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let of = |test: &[&str]| {
            let health =
                HealthConfig { test: Some(words(test)), interval: Some(500), timeout: Some(0), ..Default::default() };
            probe(health, None).map(|it| (it.check, it.period, it.timeout, it.failures))
        };
        assert_eq!(of(&["CMD", "ping", "db"]), Some((Check::Command(words(&["ping", "db"])), 1, 30, 3)));
        assert_eq!(of(&["CMD-SHELL", "a | b"]), Some((Check::Command(words(&["/bin/sh", "-c", "a | b"])), 1, 30, 3)));
        assert_eq!([of(&["NONE"]), of(&["CMD"]), of(&[])], [None, None, None]);
    }
}
