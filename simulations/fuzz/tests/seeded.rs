//! Runs each check for a moment, with the same inputs every time: valid ones and their variations.

use fuzz::CHECKS;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// Inputs for each check.
const INPUTS: usize = 500;

/// Changes an input at a few places, as a fuzzer does.
fn vary(seeds: &[Vec<u8>], rng: &mut ChaCha8Rng) -> Vec<u8> {
    let mut bytes = seeds[rng.random_range(..seeds.len())].clone();
    for _ in 0..rng.random_range(..5u8) {
        let at = rng.random_range(..=bytes.len());
        let end = (at + rng.random_range(..9usize)).min(bytes.len());
        match rng.random_range(..5u8) {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(at..end)),
            2 => bytes.insert(at, rng.random()),
            3 => bytes[at..end].iter_mut().for_each(|byte| *byte = rng.random()),
            _ => {
                let other = &seeds[rng.random_range(..seeds.len())];
                let from = rng.random_range(..=other.len());
                let part = &other[from..(from + rng.random_range(..40usize)).min(other.len())];
                drop(bytes.splice(at..end, part.iter().copied()));
            }
        }
    }
    bytes
}

#[test]
fn parsers_keep_their_promises_for_variations_of_valid_inputs() {
    for check in CHECKS {
        let seeds = (check.seeds)();
        assert!(!seeds.is_empty(), "{} has no seeds", check.name);
        seeds.iter().for_each(|seed| (check.run)(seed));
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..INPUTS).for_each(|_| (check.run)(&vary(&seeds, &mut rng)));
    }
}
