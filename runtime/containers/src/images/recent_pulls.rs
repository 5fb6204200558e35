//! Lets the replicas of one submission share the result of a pull, because registries count each one against their rate limit.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use driver::library::RegistryAccess;
use kernel::{Key, NodeId};

use crate::engine::errors::PullFailure;

/// How long a result is shared: enough for a job to open all its slots.
const LIFETIME: Duration = Duration::from_secs(300);
/// The same for a rate limit, which may end at any time. The replicas move to other providers meanwhile.
const RATE_LIMIT_RETRY_PAUSE: Duration = Duration::from_secs(30);
/// The most results; far more than a node pulls within their lifetime.
const MAX_RESULTS: usize = 1024;

/// The id of the pulled image, or the failure.
type Outcome = Result<String, PullFailure>;
/// The borrower, the submission and the reference of a pull.
type Subject = (Option<NodeId>, Key, String);

/// The latest results with their expiry, newest first.
#[derive(Default)]
pub(crate) struct RecentPulls(VecDeque<(Subject, Outcome, Instant)>);

impl RecentPulls {
    pub(crate) fn find(&self, access: &RegistryAccess, image: &str, now: Instant) -> Option<Outcome> {
        let wanted = subject(access, image)?;
        let (_, outcome, expiry) = self.0.iter().find(|(subject, ..)| *subject == wanted)?;
        (now < *expiry).then(|| outcome.clone())
    }

    pub(crate) fn record(&mut self, access: &RegistryAccess, image: &str, outcome: Outcome, now: Instant) {
        let lifetime = match outcome {
            Ok(_) | Err(PullFailure::OtherPlatform) => LIFETIME,
            Err(PullFailure::RateLimit) => RATE_LIMIT_RETRY_PAUSE,
            Err(_) => return,
        };
        let Some(subject) = subject(access, image) else { return };
        self.0.push_front((subject, outcome, now + lifetime));
        self.0.truncate(MAX_RESULTS);
    }
}

fn subject(access: &RegistryAccess, image: &str) -> Option<Subject> {
    Some((access.borrower, access.submission?, image.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(borrower: u8, submission: Option<u8>) -> RegistryAccess {
        let mut access = RegistryAccess::default();
        (access.borrower, access.submission) =
            (Some(NodeId([borrower; 32])), submission.map(|submission| Key([submission; 16])));
        access
    }

    #[test]
    fn result_serves_one_submission_of_one_borrower_for_a_while() {
        let now = driver::clock::now();
        let mut recent = RecentPulls::default();
        let own = access(1, Some(1));
        recent.record(&own, "web", Ok("id".to_owned()), now);
        recent.record(&own, "db", Err(PullFailure::RateLimit), now);
        recent.record(&access(1, None), "web", Ok("id".to_owned()), now);
        for other in [access(2, Some(1)), access(1, Some(2)), access(1, None)] {
            assert_eq!(recent.find(&other, "web", now), None);
        }
        assert_eq!(recent.find(&own, "db", now), Some(Err(PullFailure::RateLimit)));
        let now = now + RATE_LIMIT_RETRY_PAUSE;
        assert_eq!(["web", "db"].map(|image| recent.find(&own, image, now)), [Some(Ok("id".to_owned())), None]);
        let now = now + LIFETIME;
        assert_eq!(recent.find(&own, "web", now), None);
    }
}
