//! Random events in random order: each seed always gives the same ones. `PROPTEST_RNG_SEED` chooses others.

use kernel::Rng;

use super::*;

/// Seeds of a run, and events of each.
const SEEDS: u64 = 100;
const EVENTS: u64 = 60;

fn event(harness: &mut Harness, random: &mut Rng) {
    match random.below(14) {
        0..=2 if harness.progress.is_some() && harness.is_connected => harness.run(),
        3 if harness.progress.is_some() => harness.progress = Some(Progress::Refused("no such image".into())),
        // A user deletes the intent.
        4 if harness.is_connected && harness.progress.is_some() => (harness.progress, harness.runs) = (None, false),
        5 => harness.refusal = Some("busy".into()),
        6 | 7 => harness.refusal = None,
        8 => harness.restart(),
        9 => harness.is_connected = !harness.is_connected,
        10 if random.below(5) == 0 => harness.delete(),
        11 if random.below(5) == 0 => harness.is_removed = true,
        _ => harness.now = harness.now + Span::secs(random.below(60)),
    }
}

#[test]
fn random_events_never_break_the_rules() {
    let first = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in first..first + SEEDS {
        let mut harness = Harness::new(pod("Always"));
        let mut random = Rng::from_number(seed);
        for _ in 0..EVENTS {
            event(&mut harness, &mut random);
            harness.settle();
            if harness.is_confirmed {
                break;
            }
        }
        // With a provider, a pod runs after the longest pause, and a deleted one ends at once.
        (harness.refusal, harness.is_connected) = (None, true);
        if harness.is_removed || harness.pod.meta().deletion_timestamp.is_some() {
            harness.settle();
            assert!(harness.is_confirmed, "seed {seed}: a deleted pod stays");
        } else {
            // The manager may still wait for the first report.
            harness.after(5);
            harness.after(300);
            assert!(harness.progress.is_some(), "seed {seed}: a pod is not tried again");
            assert!(harness.manager.is_started(), "seed {seed}: a pod is not tried again");
        }
    }
}
