//! Tests of decoding: any bytes give a value or an error, and values that this version doesn't know are preserved.

use std::sync::LazyLock;

use crate::samples::messages::*;
use kernel::Span;
use proptest::{collection::vec, prelude::*, sample::Index};
use rear_proto::{
    fabric::{FabricRequestMessage, FabricResponseMessage},
    message::{Request, RequestMessage, Response, ResponseMessage},
    refusal::{Code, Refusal},
    wire::{codec, frame},
};

#[test]
fn unknown_codes_read_as_unavailable_and_are_preserved() {
    let bytes = codec::encode(&(9999u16, "for reasons to come", None::<Span>));
    let refusal: Refusal = codec::decode(&bytes).unwrap();
    assert_eq!((refusal.code(), refusal.text().as_str()), (Code::Unavailable, "for reasons to come"));
    assert_eq!(codec::encode(&refusal), bytes);
}

#[test]
fn a_message_with_a_later_field_reads_as_it_does_without() {
    for (name, message) in request_messages() {
        let mut fields: Vec<u8> = codec::decode(&codec::encode(&message)).unwrap();
        fields.extend([0xff; 99]);
        assert_eq!(codec::decode(&codec::encode(&fields)), Ok(message), "{name}");
    }
}

#[test]
fn variants_that_are_not_known_and_bytes_left_over_are_errors() {
    assert!(codec::decode::<Request>(&[200]).is_err());
    assert!(codec::decode::<Response>(&[200]).is_err());
    let mut bytes = codec::encode(&request_messages()[0].1);
    bytes.push(0);
    assert!(codec::decode::<RequestMessage>(&bytes).is_err());
    assert!(codec::decode::<RequestMessage>(&[]).is_err());
}

#[test]
fn every_value_that_fits_the_largest_frame_can_be_decoded() {
    let most = frame::MAX_ANSWER as usize - 9;
    // The decoder counts 16 bytes for a zero that takes one byte on the wire, more than for any other value.
    let zeros = vec![0u128; most];
    assert_eq!(codec::decode::<Vec<u128>>(&codec::encode(&zeros)).unwrap().len(), most);
    let text = "x".repeat(most);
    assert_eq!(codec::decode::<String>(&codec::encode(&text)).unwrap(), text);
    let chunk = vec![7u8; most];
    assert_eq!(codec::decode::<Vec<u8>>(&codec::encode(&chunk)).unwrap(), chunk);
}

/// Decodes bytes as each kind of message. Validates the decoded values, and checks that they survive another encoding.
fn receive(bytes: &[u8]) {
    macro_rules! receive {
        ($($kind:ty),*) => { $(
            if let Ok(value) = codec::decode::<$kind>(bytes) {
                let _ = value.validate();
                assert_eq!(codec::decode::<$kind>(&codec::encode(&value)).unwrap(), value);
            }
        )* };
    }
    receive!(RequestMessage, ResponseMessage, FabricRequestMessage, FabricResponseMessage);
}

/// The bytes of every sample, created once, because signing takes longer than all the tests on them.
static SAMPLES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let request_messages = request_messages().into_iter().map(|(_, value)| codec::encode(&value));
    let response_messages = response_messages().into_iter().map(|(_, value)| codec::encode(&value));
    let fabric_request_messages = fabric_request_messages().into_iter().map(|(_, value)| codec::encode(&value));
    let fabric_response_messages = fabric_response_messages().into_iter().map(|(_, value)| codec::encode(&value));
    request_messages.chain(response_messages).chain(fabric_request_messages).chain(fabric_response_messages).collect()
});

/// A change to a message on its way.
#[derive(Debug, Clone)]
enum Change {
    Set(Index, u8),
    Insert(Index, u8),
    Cut(Index),
    Remove(Index),
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Change::Set(at, byte)),
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Change::Insert(at, byte)),
        any::<Index>().prop_map(Change::Cut),
        any::<Index>().prop_map(Change::Remove),
    ]
}

proptest! {
    #[test]
    fn any_bytes_are_a_message_or_an_error(bytes in vec(any::<u8>(), 0..512)) {
        receive(&bytes);
    }

    #[test]
    fn small_bytes_are_a_message_or_an_error(bytes in vec(0u8..12, 0..256)) {
        receive(&bytes);
    }

    #[test]
    fn a_changed_message_is_a_message_or_an_error(which in any::<Index>(), changes in vec(change(), 1..6)) {
        let mut bytes = which.get(&SAMPLES).clone();
        for change in changes {
            match change {
                _ if bytes.is_empty() => {}
                Change::Set(at, byte) => { let at = at.index(bytes.len()); bytes[at] = byte }
                Change::Insert(at, byte) => { let at = at.index(bytes.len()); bytes.insert(at, byte) }
                Change::Cut(at) => bytes.truncate(at.index(bytes.len())),
                Change::Remove(at) => { let at = at.index(bytes.len()); bytes.remove(at); }
            }
        }
        receive(&bytes);
    }

    #[test]
    fn two_messages_in_one_are_a_message_or_an_error(a in any::<Index>(), b in any::<Index>(), cut in any::<Index>()) {
        let a = a.get(&SAMPLES);
        let b = b.get(&SAMPLES);
        let at = cut.index(a.len());
        receive(&[&a[..at], &b[at.min(b.len())..]].concat());
    }
}
