//! The cause of a status, which is sent in an extension beside it.

use super::list::{deployed, fabric_request::CAUSE};
use crate::{wire::extensions::Extensions, workload::Status};

// The same methods serve Status and `Deployed`.
const _: () = assert!(CAUSE.number() == deployed::CAUSE.number());

impl Status {
    /// Adds the cause to the extensions of a message with this status.
    pub fn write_cause(&self, extensions: &mut Extensions) {
        if let Some(cause) = self.cause() {
            CAUSE.write(extensions, &cause);
        }
    }

    /// Returns the status of a message with the cause in its extensions. An unknown cause of a later version is left out.
    #[must_use]
    pub fn read_cause(self, extensions: &Extensions) -> Self {
        self.with_cause(CAUSE.read(extensions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cause::{Cause, Reason},
        wire::codec,
    };

    #[test]
    fn a_cause_travels_beside_its_sentence() {
        let status = Status::Failed { reason: Reason::new(Cause::Exited(3), "exited with code 3") };
        let mut extensions = Extensions::new();
        status.write_cause(&mut extensions);
        let plain = Status::Failed { reason: "exited with code 3".into() };
        assert_eq!(codec::encode(&status), codec::encode(&plain), "the cause is not part of the status");
        let received: Status = codec::decode(&codec::encode(&status)).unwrap();
        assert_eq!(received.clone().read_cause(&extensions), status);
        extensions.insert(CAUSE.number(), vec![99]);
        assert_eq!(received.read_cause(&extensions), plain);
    }
}
