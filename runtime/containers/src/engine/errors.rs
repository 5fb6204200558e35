//! Errors of the container engine.

use bollard::errors::Error;
use driver::image::registry_of;
use driver::lifecycle::Ended;
use driver::pod::PodSpec;
use driver::{Cause, Reason};

use crate::images::platforms;

/// The message for an image over the limit of this node.
pub(crate) const TOO_LARGE: &str = "the image is too large for this node";
/// The message for an image over the storage limit of its borrower.
pub(crate) const OVER_BUDGET: &str = "the image is larger than your storage limit at the provider";
/// The message for an image that would take the engine's disk below its floor.
pub(crate) const NO_ROOM: &str = "the provider's disk has too little free space for the image";
/// The message for an image from a library whose files couldn't be read to the end.
pub(crate) const BROKEN_COPY: &str = "the copy of the image was interrupted or damaged";
/// The message for a container that the engine has created without its GPUs.
pub(crate) const NO_DEVICES: &str = "the node's container engine ignored the request for GPUs";
/// The message for a container of another domain that would get files of this machine.
pub(crate) const NOT_COVERED: &str = "the provider's container engine can't isolate other domains' containers";
/// These work for every kind of submission.
const LOGIN_REMEDY: &str =
    "run `docker login` and try again, adding --with-registry-auth if the workload runs on another node";
const LOCAL_REMEDY: &str = "for a local image, write docker-daemon:NAME";

/// Returns why this machine can't run an image of another architecture.
pub(crate) fn other_architecture(image: &str, architecture: &str) -> String {
    let own = platforms::own();
    format!(
        "image '{image}' is built for {architecture}, but the provider is {own}: rebuild it with `docker build --platform \
         linux/{own}`, or choose a provider with {architecture}"
    )
}

/// Returns whether an object doesn't exist.
pub(crate) fn is_missing(error: &Error) -> bool {
    matches!(error, Error::DockerResponseServerError { status_code: 404, .. })
}

/// Treats an object that doesn't exist as success.
pub(crate) fn unless_missing(result: Result<(), Error>) -> Result<(), Error> {
    result.or_else(|error| if is_missing(&error) { Ok(()) } else { Err(error) })
}

/// Why an image can't be had. Engines tell it only in sentences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PullFailure {
    /// The registry has no such image.
    Missing,
    /// The engine has no image with this id, and ids can't be pulled.
    Removed,
    /// The registry wants a login, or another one.
    Login,
    /// The registry has the image only for other processors.
    OtherPlatform,
    /// The registry's rate limit for this machine or this login is reached.
    RateLimit,
    /// The image exceeds the limit of this node.
    TooLarge,
    /// The image exceeds the storage limit of its borrower.
    OverBudget,
    /// The engine's disk has no room for the image now.
    NoRoom,
    /// The registry can't be reached.
    Unreachable,
    /// Another failure. It may pass: new engines don't continue a download after a lost connection.
    Other,
}

impl PullFailure {
    /// Returns the kind of an error.
    pub(crate) fn of(error: &Error) -> Self {
        const WORDS: [(&str, PullFailure); 25] = [
            (TOO_LARGE, PullFailure::TooLarge),
            (OVER_BUDGET, PullFailure::OverBudget),
            (NO_ROOM, PullFailure::NoRoom),
            ("no space left on device", PullFailure::NoRoom),
            ("no matching manifest", PullFailure::OtherPlatform),
            ("no match for platform", PullFailure::OtherPlatform),
            ("no image found in", PullFailure::OtherPlatform),
            ("toomanyrequests", PullFailure::RateLimit),
            ("too many requests", PullFailure::RateLimit),
            ("rate limit", PullFailure::RateLimit),
            ("http 429", PullFailure::RateLimit),
            ("403 forbidden", PullFailure::Login),
            // Registries also refuse an image that doesn't exist.
            ("no basic auth credentials", PullFailure::Login),
            ("authentication required", PullFailure::Login),
            ("unauthorized", PullFailure::Login),
            ("denied", PullFailure::Login),
            ("no such host", PullFailure::Unreachable),
            ("server misbehaving", PullFailure::Unreachable),
            ("name resolution", PullFailure::Unreachable),
            ("connection refused", PullFailure::Unreachable),
            ("network is unreachable", PullFailure::Unreachable),
            ("i/o timeout", PullFailure::Unreachable),
            ("client.timeout", PullFailure::Unreachable),
            ("manifest unknown", PullFailure::Missing),
            ("not found", PullFailure::Missing),
        ];
        let text = message(error).to_lowercase();
        let known = WORDS.iter().find(|(words, _)| text.contains(words)).map(|(_, failure)| *failure);
        known.unwrap_or(if is_missing(error) { Self::Missing } else { Self::Other })
    }

    /// Returns whether another attempt is of no use.
    pub(super) const fn is_final(self) -> bool {
        matches!(
            self,
            Self::Missing | Self::Removed | Self::Login | Self::OtherPlatform | Self::TooLarge | Self::OverBudget
        )
    }

    pub(crate) const fn may_depend_on_login(self) -> bool {
        matches!(self, Self::Missing | Self::Login | Self::RateLimit | Self::Other)
    }

    /// Returns the end of a pod's attempt to start.
    pub(crate) fn end(self, image: &str, spec: &PodSpec) -> Ended {
        let reason = self.reason(image);
        if self.is_final() {
            return Ended::Final(reason);
        }
        // Another provider may have the room, but not the data.
        let should_move = self == Self::NoRoom && !spec.pod.keeps_data();
        Ended::Failure(Reason::new(if should_move { Cause::TooLarge } else { Cause::NotStarted }, reason))
    }

    /// Returns the reason for the owner of the workload, with a remedy.
    pub(crate) fn reason(self, image: &str) -> String {
        let registry = registry_of(image);
        let why = match self {
            Self::Missing => format!("{registry} has no such image; {LOCAL_REMEDY}"),
            Self::Removed => {
                return format!(
                    "the container engine no longer has the version of the image that you submitted ({image:.19}): \
                     build the image if necessary, then submit the workload again or start a new job"
                );
            }
            Self::Login => format!("{registry} has no such image, or requires a login: {LOGIN_REMEDY}; {LOCAL_REMEDY}"),
            Self::RateLimit => format!("the pull rate limit of {registry} has been reached: wait, or {LOGIN_REMEDY}"),
            Self::OtherPlatform => {
                let own = platforms::own();
                format!(
                    "it isn't built for {own}, the provider's architecture: rebuild it with `docker build --platform linux/{own}`"
                )
            }
            Self::TooLarge => format!("{TOO_LARGE}, whose operator sets the limit in `runtime.max-image-gib`"),
            Self::OverBudget => format!("{OVER_BUDGET}: use a smaller one, or ask for a higher limit"),
            Self::NoRoom => NO_ROOM.to_owned(),
            Self::Unreachable => format!("the provider can't reach the registry {registry}"),
            Self::Other => "the provider's container engine refused it".to_owned(),
        };
        format!("cannot get image '{image}': {why}")
    }
}

/// Words of refusals that are about the program of a container, or its user.
const OF_PROGRAM: [&str; 5] =
    ["exec: ", "executable file", "exec format error", "unable to find user", "unable to find group"];

/// Returns whether an engine refuses a container because of its own settings. Other refusals pass, such as those while somebody
/// restarts all containers of the machine.
pub(crate) fn is_refused_for_good(error: &Error) -> bool {
    let Error::DockerResponseServerError { status_code, message } = error else { return false };
    *status_code == 400 || OF_PROGRAM.iter().any(|words| message.contains(words))
}

/// Returns the part of an error that is about the workload itself; the rest may describe this machine.
pub(crate) fn public_message(error: &Error) -> String {
    let text = message(error);
    let known = OF_PROGRAM
        .into_iter()
        .chain(["not found", TOO_LARGE, NO_DEVICES, NOT_COVERED, BROKEN_COPY])
        .find_map(|start| text.find(start));
    let part = known.map(|at| text[at..].chars().take(200).collect());
    part.unwrap_or_else(|| "the provider's container engine refused it".to_owned())
}

/// Returns an error's own words, for the operator.
pub(crate) fn message(error: &Error) -> String {
    match error {
        Error::DockerResponseServerError { message, .. } => message.clone(),
        Error::DockerStreamError { error } => error.clone(),
        other => other.to_string(),
    }
}

/// The reason for an error of the engine, which may be restarting.
pub(crate) fn lost(error: Error) -> Ended {
    tracing::warn!(%error, "cannot create a pod");
    Ended::Failure(Reason::new(Cause::NotStarted, "the provider's container engine cannot create the pod"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refusals_of_the_containers_settings_are_final() {
        let refused = |status_code, message: &str| {
            is_refused_for_good(&Error::DockerResponseServerError { status_code, message: message.to_owned() })
        };
        assert!(refused(500, "OCI runtime create failed: exec: \"serve\": executable file not found in $PATH"));
        assert!(refused(400, "Minimum memory limit allowed is 6MB"));
        assert!(!refused(409, "cannot join network of a non running container: 3f1c"));
        assert!(!refused(404, "No such container: tombolo-1f-net"));
    }

    #[test]
    fn failures_of_downloads_have_a_cause_and_only_some_are_tried_again() {
        let of = |text: &str| PullFailure::of(&Error::DockerStreamError { error: text.to_owned() });
        for (text, failure) in [
            (
                "failed to resolve reference \"docker.io/library/web:9\": docker.io/library/web:9: not found",
                PullFailure::Missing,
            ),
            ("pull access denied for web, repository does not exist", PullFailure::Login),
            ("Head \"http://127.0.0.1:5000/v2/app/manifests/1\": no basic auth credentials", PullFailure::Login),
            ("reading manifest 1 in localhost:5000/app: authentication required", PullFailure::Login),
            ("dial tcp: lookup registry-1.docker.io: no such host", PullFailure::Unreachable),
            ("dial tcp 127.0.0.1:5000: connect: connection refused", PullFailure::Unreachable),
            ("failed to copy: read tcp 10.0.0.2:4711->10.0.0.3:443: connection reset by peer", PullFailure::Other),
            ("toomanyrequests: You have reached your pull rate limit", PullFailure::RateLimit),
            ("unexpected status from HEAD request: 429 Too Many Requests", PullFailure::RateLimit),
            ("no match for platform in manifest: not found", PullFailure::OtherPlatform),
            ("no image found in image index for architecture amd64", PullFailure::OtherPlatform),
        ] {
            assert_eq!(of(text), failure, "{text}");
        }
        assert!(PullFailure::Missing.is_final());
        assert!(PullFailure::Login.is_final());
        assert!(!PullFailure::Unreachable.is_final());
        assert!(!PullFailure::Other.is_final());
        assert!(!PullFailure::RateLimit.is_final());
        let reason = PullFailure::Unreachable.reason("mysite:2");
        assert!(reason.ends_with("the provider can't reach the registry docker.io"), "{reason}");
    }
}
