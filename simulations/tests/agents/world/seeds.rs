//! The seeds of a test, the moments at which it stops a node, and the command that repeats a failed run.

use std::ops::Range;

/// Returns the seeds to run: the given ones, only `TOMBOLO_SEED`, or a range of others by `TOMBOLO_SEEDS`.
pub(crate) fn seeds(given: Range<u64>) -> Range<u64> {
    let number = |text: &str| text.parse::<u64>().expect("TOMBOLO_SEED and TOMBOLO_SEEDS must be numbers");
    match (std::env::var("TOMBOLO_SEED"), std::env::var("TOMBOLO_SEEDS")) {
        (Ok(seed), _) => number(&seed)..number(&seed) + 1,
        (Err(_), Ok(range)) => {
            let (from, to) = range.split_once("..").expect("TOMBOLO_SEEDS must be a range such as 0..1000");
            let first = (given.start + 1) * 1_000_000;
            first + number(from)..first + number(to)
        }
        (Err(_), Err(_)) if QUICK => given.start..given.start + (given.end - given.start).div_ceil(4),
        (Err(_), Err(_)) => given,
    }
}

/// Returns whether a test runs all of its seeds, so that together they must have met every case.
pub(crate) fn are_all() -> bool {
    !QUICK && std::env::var_os("TOMBOLO_SEED").is_none()
}

/// Whether a test runs only a quarter of its seeds. `.ci/run simulator` runs all.
const QUICK: bool = !cfg!(feature = "thorough");

/// Limit for a node's batches, to detect endless tests: no node has so many in any test.
const MOST_MOMENTS: usize = 1000;

/// Returns the numbers of batches after which a test stops a node: all, or every few.
pub(crate) fn moments(every: usize) -> impl Iterator<Item = usize> {
    let tell = |after: &usize| assert!(*after < MOST_MOMENTS, "a node stopped after each of its first {after} batches");
    (1..).step_by(every).inspect(tell)
}

/// Prints the command that repeats a run if it fails.
pub(crate) struct PrintsRepeat {
    pub(crate) seed: u64,
}

impl Drop for PrintsRepeat {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let name = std::thread::current().name().unwrap_or("NAME").to_owned();
            let seed = self.seed;
            let command = ".ci/cargo test -p simulations -- --include-ignored --exact";
            eprintln!("to repeat: TOMBOLO_SEED={seed} TOMBOLO_TRACE=1 {command} {name}");
        }
    }
}
