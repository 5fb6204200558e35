//! The internet hosts that a provider lets workloads reach. Offers and selectors carry each as a word among the runtimes.

use rear_proto::{
    Flavour, Kind,
    limits::{MAX_WORD, MAX_WORDS},
    selector::{Field, Filter, WordTest},
};

/// What precedes an entry of `runtime.reach`.
const FOR_ALL: &str = "reach:";
/// What precedes an entry of `runtime.own-reach`. Other domains don't see these words.
const FOR_DOMAIN: &str = "own-reach:";
/// The words that stay free for what a node finds out later.
const SPARE_WORDS: usize = 3;

/// Adds a provider's hosts to the runtimes of an offer, as far as there is room.
pub fn announce(runtimes: &mut Vec<String>, reach: &[String], own_reach: &[String]) {
    for (prefix, entries) in [(FOR_DOMAIN, own_reach), (FOR_ALL, reach)] {
        for entry in entries {
            let word = format!("{prefix}{}", entry.trim());
            if word.len() <= MAX_WORD && runtimes.len() + SPARE_WORDS < MAX_WORDS && !runtimes.contains(&word) {
                runtimes.push(word);
            }
        }
    }
}

/// Removes the hosts that only the offer's own domain may reach.
pub fn show_abroad(flavour: &mut Flavour) {
    if let Kind::K8Slice(slice) = &mut flavour.kind {
        slice.runtimes.retain(|word| !word.starts_with(FOR_DOMAIN));
    }
}

/// Returns the filter for the offers that allow an entry of a workload's `reach`.
pub fn required(entry: &str) -> Filter {
    let (host, port) = entry.rsplit_once(':').unwrap_or((entry, "443"));
    let mut patterns = vec![host.to_owned()];
    patterns.extend(host.match_indices('.').map(|(position, _)| format!("*{}", &host[position..])));
    patterns.push("*".to_owned());
    patterns.dedup();

    // The entry itself comes first, for `entry_of`.
    let mut allowing = vec![entry.to_owned()];
    for pattern in patterns {
        allowing.extend([format!("{pattern}:{port}"), format!("{pattern}:*")]);
        if pattern != "*" || matches!(port, "80" | "443") {
            allowing.push(pattern);
        }
    }
    let mut words = Vec::new();
    for entry in allowing.into_iter().filter(|entry| FOR_DOMAIN.len() + entry.len() <= MAX_WORD) {
        words.extend([format!("{FOR_ALL}{entry}"), format!("{FOR_DOMAIN}{entry}")]);
    }
    words.truncate(MAX_WORDS);
    Filter::Word(Field::Runtime, WordTest::In(words))
}

/// Returns the entry that the first word of a [`required`] filter stands for.
pub fn entry_of(word: &str) -> Option<&str> {
    word.strip_prefix(FOR_ALL)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(permitted: &str, requested: &str) -> bool {
        let mut runtimes = Vec::new();
        announce(&mut runtimes, &[permitted.to_owned()], &[]);
        let Filter::Word(_, test) = required(requested) else { return false };
        assert_eq!(entry_of(&test.words()[0]), Some(requested));
        test.words().contains(&runtimes[0])
    }

    #[test]
    fn a_host_is_allowed_by_its_name_and_by_the_patterns_that_cover_it() {
        for permitted in ["cdn.models.test", "cdn.models.test:443", "*.models.test", "*.test:*", "*", "*:*"] {
            assert!(allows(permitted, "cdn.models.test"), "{permitted}");
        }
        for permitted in ["models.test", "cdn.models.test:22", "*.cdn.models.test"] {
            assert!(!allows(permitted, "cdn.models.test"), "{permitted}");
        }
        assert!(allows("*.test", "*.models.test"));
        assert!(!allows("cdn.models.test", "*.models.test"));
        assert!(allows("git.test", "git.test:22"));
        assert!(!allows("*", "git.test:22"));
    }

    #[test]
    fn an_offer_never_has_too_many_words() {
        let hosts: Vec<_> = (0..100).map(|number| format!("{number}.test")).collect();
        let mut runtimes = vec!["docker".to_owned()];
        announce(&mut runtimes, &hosts, &["*:*".to_owned()]);
        assert!(runtimes.len() < MAX_WORDS);
        assert_eq!(runtimes[1..3], ["own-reach:*:*", "reach:0.test"]);
    }
}
