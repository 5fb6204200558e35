//! Checks that stored rows can be read, and are written in the same way again.

#![allow(clippy::unwrap_used)]

use kernel::{IntentId, Quantity, Span, Time};
use rear_proto::{Table, record, wire::codec, workload::Status};

use crate::{intent_state::IntentState, replica::exit::ReplicaExit};

#[test]
fn exit_record_encoding_is_stable() {
    let exits = include_str!("ended.v3.hex").lines().map(|row| {
        let exit: ReplicaExit = record::decode(Table::Ended, &hex::decode(row).unwrap()).unwrap();
        assert_eq!(hex::encode(record::encode(&exit)), row);
        exit.status
    });
    assert_eq!(exits.collect::<Vec<_>>(), [Status::Succeeded, Status::Failed { reason: "exit 1".into() }]);
}

#[test]
fn a_record_of_version_16_loses_nothing_when_it_is_written_again() {
    let row = [vec![16, 0], codec::encode(&(include_str!("whole.v16.json"), Vec::<()>::new()))].concat();
    let state = IntentState::restore(IntentId([9; 16]), &row).unwrap();
    assert_eq!(state.set.custody.kept_data()[0].workload, "old-2");
    let written = state.record();
    assert_eq!(written, record::decode(Table::Intents, &row).unwrap());
    assert_eq!(IntentState::restore(IntentId([9; 16]), &record::encode(&written)).unwrap().record(), written);
}

proptest::proptest! {
    /// JSON has these as text, and some of them come from other nodes.
    #[test]
    fn any_span_and_quantity_can_be_read_back(number: u64, shift in 0..64) {
        for number in [number >> shift, u64::MAX] {
            let values = (Span(number), Time(number), Quantity::millis(number));
            let text = serde_json::to_string(&values).unwrap();
            assert_eq!(serde_json::from_str::<(Span, Time, Quantity)>(&text).unwrap(), values);
        }
    }
}
