//! Checks of this project's parsers. Each check takes any bytes, and panics if a parser breaks a promise: it never
//! panics, and a value that it accepts is within its limits and survives another encoding.
//!
//! libFuzzer runs the checks for as long as one likes (`just fuzz`, in `targets/`), and `tests/seeded.rs` for a moment.
//! Both start from the same seeds, which are valid inputs.
//!
//! | file | parsers |
//! |---|---|
//! | `messages.rs` | frames, messages, bundles and tokens of other nodes |
//! | `library.rs` | messages between libraries, and the manifests of images and files |
//! | `archives.rs` | tar archives, with their seeds |
//! | `volumes.rs` | requests to volumes, and imports into them |
//! | `trees.rs` | the changes and indexes of mounted folders, and updates of their files |
//! | `stored.rs` | ledgers |
//! | `texts.rs` | selectors, quantities, prices, intents, manifests and compose files of users |
//! | `seeds.rs` | valid inputs for the others |

mod archives;
mod library;
mod messages;
mod seeds;
mod stored;
mod texts;
mod trees;
mod volumes;

/// A check of one or several parsers.
pub struct Check {
    /// Its name, which is also that of its libFuzzer target.
    pub name: &'static str,
    /// Runs it.
    pub run: fn(&[u8]),
    /// Returns valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All checks.
pub const CHECKS: &[Check] = &[
    Check { name: "frames", run: messages::frames, seeds: seeds::frames },
    Check { name: "messages", run: messages::messages, seeds: seeds::messages },
    Check { name: "library", run: library::messages, seeds: seeds::library },
    Check { name: "images", run: library::manifests, seeds: seeds::images },
    Check { name: "archives", run: archives::entries, seeds: archives::seeds },
    Check { name: "volumes", run: volumes::requests, seeds: volumes::seeds },
    Check { name: "imports", run: volumes::imports, seeds: archives::seeds },
    Check { name: "changes", run: trees::changes, seeds: trees::change_seeds },
    Check { name: "updates", run: trees::updates, seeds: trees::update_seeds },
    Check { name: "tokens", run: messages::tokens, seeds: seeds::tokens },
    Check { name: "ledger", run: stored::ledger, seeds: seeds::ledger },
    Check { name: "selectors", run: texts::selectors, seeds: seeds::selectors },
    Check { name: "quantities", run: texts::quantities, seeds: seeds::quantities },
    Check { name: "intents", run: texts::intents, seeds: seeds::intents },
    Check { name: "manifests", run: texts::manifests, seeds: seeds::manifests },
    Check { name: "compose", run: texts::compose, seeds: seeds::compose },
];

/// Runs the check with this name.
///
/// # Panics
/// If a parser breaks a promise, or there is no such check.
#[allow(clippy::panic, reason = "a panic is how a check fails")]
pub fn run(name: &str, bytes: &[u8]) {
    match CHECKS.iter().find(|check| check.name == name) {
        Some(check) => (check.run)(bytes),
        None => panic!("there is no check '{name}'"),
    }
}
