//! Bytes from other nodes.

use std::{fmt::Display, str::FromStr};

use rear_proto::{
    Contract, Order, Reserved, Signable, Signed,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    governance::{Decision, Proposal},
    membership::{Certificate, Token},
    message::{RequestMessage, ResponseMessage},
    partner::PartnerToken,
    pod::Bundle,
    wire::codec,
};

/// Most bytes of a message: short, so that a larger length in the bytes must be refused.
const LIMIT: usize = 1024;

/// The frames of messages, and the parts of several on one stream.
pub(crate) fn frames(bytes: &[u8]) {
    for message in transport::fuzz::read(bytes, LIMIT) {
        assert!(message.len() <= LIMIT, "a message of {} bytes exceeds the limit", message.len());
    }
}

/// Requests and responses of all protocols, signed values, and bundles.
pub(crate) fn messages(bytes: &[u8]) {
    macro_rules! check {
        ($($kind:ty),*) => { $(
            if let Ok(message) = codec::decode::<$kind>(bytes) {
                let _ = message.validate();
                assert_eq!(codec::decode(&codec::encode(&message)).as_ref(), Ok(&message));
                assert_eq!(codec::decode(&with_later_field(&codec::encode(&message), bytes)).as_ref(), Ok(&message));
            }
        )* };
    }
    check!(RequestMessage, ResponseMessage, FabricRequestMessage, FabricResponseMessage);
    read_signed::<Order>(bytes);
    read_signed::<Reserved>(bytes);
    read_signed::<Contract>(bytes);
    read_signed::<Certificate>(bytes);
    read_signed::<Proposal>(bytes);
    read_signed::<Decision>(bytes);
    if let Ok(bundle) = Bundle::decode(bytes) {
        assert!(Bundle::decode(&bundle.encode()).is_ok());
    }
}

/// Appends a field to an encoded message, as a later version would.
fn with_later_field(message: &[u8], field: &[u8]) -> Vec<u8> {
    let fields: Vec<u8> = codec::decode(message).unwrap_or_default();
    codec::encode(&[&fields, field].concat())
}

/// Decodes the content of a signed value, in the old or the new format. Receivers do that before they check its signature.
fn read_signed<T: Signable>(bytes: &[u8]) {
    if let Ok(signed) = codec::decode::<Signed<T>>(bytes)
        && let Some(value) = signed.claimed()
    {
        let _ = value.validate();
    }
}

/// Invitations, as people copy them.
pub(crate) fn tokens(bytes: &[u8]) {
    fn check<T: FromStr<Err: Display> + Display + PartialEq>(text: &str) {
        if let Ok(token) = text.parse::<T>() {
            assert!(token.to_string().parse::<T>().is_ok_and(|again| again == token));
        }
    }
    // Most changes to the text of a token break its encoding, so the bytes within are also checked alone.
    let _ = (codec::decode::<Token>(bytes), codec::decode::<PartnerToken>(bytes));
    if let Ok(text) = std::str::from_utf8(bytes) {
        check::<Token>(text);
        check::<PartnerToken>(text);
    }
}
