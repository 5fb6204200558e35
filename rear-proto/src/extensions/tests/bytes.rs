//! The bytes of every extension, as they appear in messages and rows.

use std::fmt::Debug;

use kernel::{DomainKey, FederationId, Key, NodeId, Resources, Span};

use crate::{
    Epoch, Extensions, Party,
    cause::Cause,
    data::{StopOrder, VolumeState},
    extensions::{Extension, declaration::ascend, list::*},
    flavour::Domain,
    lending::NoticeCause,
    operator::{Description, Quota, ZoneId},
    wire::codec,
};

const CERTIFICATE: &str = include_str!("../../../tests/golden/signed-certificate.hex");
/// Five quantities, each with its nano-units and its family of suffixes.
const NO_RESOURCES: &str = "0000 0000 0000 0000 0000";
const LIMIT: &str = "0700 0000 0000 0000 0000";

fn bytes(hex: &str) -> Vec<u8> {
    hex::decode(hex.split_whitespace().collect::<String>()).unwrap()
}

#[track_caller]
fn check<M, T: Debug + PartialEq>(extension: Extension<M, T>, value: T, number: u16, hex: &str) {
    let mut extensions = Extensions::new();
    assert_eq!(extension.read(&extensions), None);
    extension.write(&mut extensions, &value);
    assert_eq!(extensions, [(number, bytes(hex))].into());
    assert_eq!(extension.read(&extensions), Some(value));
}

fn read<M, T>(extension: Extension<M, T>, bytes: &[u8]) -> Option<T> {
    extension.read(&[(extension.number(), bytes.to_vec())].into())
}

#[test]
fn every_extension_keeps_its_number_and_bytes() {
    let mut unpinned: Vec<_> = ALL.iter().map(|(path, ..)| *path).collect();
    macro_rules! pin {
        ($module:ident::$name:ident, $($expected:expr),+) => {
            check($module::$name, $($expected),+);
            unpinned.retain(|path| *path != concat!(stringify!($module), "::", stringify!($name)));
        };
    }
    let id = "fe".repeat(16);
    let key = "fe".repeat(32);
    let words = || vec!["a".to_owned(), String::new()];
    let zone = || "zone0001".parse::<ZoneId>().unwrap();
    let epoch = Epoch { starts: 1, changes: 2 };
    let certificate = codec::decode(&bytes(CERTIFICATE)).unwrap();
    let domain = Domain { key: DomainKey([0xfe; 32]), name: "d".to_owned() };
    let party = Party { node: NodeId([0xfe; 32]), addresses: words() };
    let description = Description { operator: Some("o".to_owned()), ..Description::default() };
    let limit = Resources { cpu: "7n".parse().unwrap(), ..Resources::default() };
    let shares = [((zone(), FederationId([0xfe; 32])), limit)].into();

    pin!(hello::KNOWN_MEMBERS, vec![(certificate, words())], 1, &format!("01 {CERTIFICATE} 02 0161 00"));
    pin!(hello::RUN, 0x0102, 2, "00000102");
    pin!(hello::GRANTS_ACCESS, 2, 4, "02");
    pin!(hello::UNANSWERED, (), 5, "");
    pin!(hello::LAST_RECEIVED, Some(epoch), 6, "01 01 02");
    pin!(hello::LAST_RECEIVED, None, 6, "00");
    pin!(hello::NUMBER, 0x0102, 7, "0000000000000102");
    pin!(hello::NAME, "ab".to_owned(), 8, "6162");
    pin!(hello::KNOWN_NAMES, words(), 9, "02 0161 00");
    pin!(hello::OUTER_ADDRESSES, words(), 10, "02 0161 00");
    pin!(joined::SECRET, [0xfe; 32], 1, &key);
    pin!(accept::MESSAGE, "ab".to_owned(), 1, "6162");
    pin!(statement::LOAN_ENDED, (), 8, "");
    pin!(statement::MAY_BE_NAMED, (), 1, "");
    pin!(statement::NAMED, vec![(domain, party)], 2, &format!("01 {key} 0164 {key} 02 0161 00"));
    pin!(statement::DESCRIPTION, description, 3, "00 01016f 00 00 00 00");
    pin!(
        statement::SHARES_ALL,
        Quota { guaranteed: Resources::default(), limit },
        4,
        &format!("{NO_RESOURCES} {LIMIT}")
    );
    pin!(statement::FOR_FEDERATIONS, vec![1, 2], 5, "0102");
    pin!(statement::REGISTERED_FOR_FEDERATIONS, [zone()].into(), 6, "01 087a6f6e6530303031");
    pin!(statement::FOLLOWS, [zone()].into(), 7, "01 087a6f6e6530303031");
    pin!(statement::HTTP_PARTNER, vec![1, 2], 100, "0102");
    pin!(keeping::WRITTEN_NAMES, [(DomainKey([0xfe; 32]), "D".to_owned())].into(), 1, &format!("01 {key} 0144"));
    pin!(keeping::FEDERATION_SHARES, shares, 2, &format!("01 087a6f6e6530303031 {key} {LIMIT}"));
    pin!(minutes::DELETED, (), 1, "");
    pin!(hello::USERS, vec![1, 2], 16, "0102");
    pin!(fabric_request::VERSION, epoch, 1, "01000000 0200000000000000");
    pin!(fabric_request::CAUSE, Cause::Exited(3), 2, "02 06");
    pin!(fabric_request::KEEP_DATA, (), 5, "");
    pin!(fabric_request::EVICTION, "no".to_owned(), 38, "6e6f");
    pin!(fabric_request::LIQO, "ab".to_owned(), 6, "6162");
    pin!(fabric_request::ACCOUNTS, vec![1, 2], 16, "0102");
    pin!(fabric_request::WANTED, (), 28, "");
    pin!(fabric_request::WANTS_LOG, (), 43, "");
    pin!(fabric_request::DATA_FLAGS, 9, 29, "09");
    pin!(fabric_request::ALLOWANCE, 0x0102, 30, "0000000000000102");
    pin!(fabric_request::VOLUMES, VolumeState::Missing, 31, "01");
    pin!(deployed::VOLUMES, VolumeState::Present, 3, "00");
    pin!(fabric_request::VOLUME_USE, vec![("a".to_owned(), 7)], 32, "01 0161 07");
    pin!(fabric_request::WARNINGS, words(), 33, "02 0161 00");
    pin!(deployed::VOLUME_USE, vec![("a".to_owned(), 7)], 32, "01 0161 07");
    pin!(deployed::WARNINGS, words(), 33, "02 0161 00");
    pin!(fabric_request::VOLUME_CAPACITIES, vec![("a".to_owned(), 7)], 41, "01 0161 07");
    pin!(deployed::VOLUME_CAPACITIES, vec![("a".to_owned(), 7)], 41, "01 0161 07");
    pin!(deployed::VERSION, epoch, 1, "01000000 0200000000000000");
    pin!(deployed::CAUSE, Cause::Exited(3), 2, "02 06");
    pin!(resource_offer::VERSION, epoch, 1, "01000000 0200000000000000");
    pin!(resource_offer::DATA, (Span(0x0102), true), 5, "0201000000000000 01");
    pin!(resource_offer::LIQO, vec![0, b'a'], 6, "00 61");
    pin!(resource_offer::OVERDUE, (), 7, "");
    pin!(fabric_request::NOTICE, (Span(7), NoticeCause::Owner), 34, "07 00");
    pin!(fabric_request::APPLICATION, "ab".to_owned(), 40, "6162");
    pin!(fabric_request::STOP_ORDER, StopOrder::new(Key([0xfe; 16]), 2), 35, &format!("{id} 02 {}", "00".repeat(16)));
    pin!(resource_offer::NOTICE, (Span(7), NoticeCause::Turn), 34, "07 04");
    pin!(resource_offer::LONGEST_GRACE, Span::millis(0x0102), 8, "0201000000000000");
    let pool = || (FederationId([0xfe; 32]), "p".to_owned());
    pin!(accept::POOL, pool(), 2, &format!("{key} 0170"));
    pin!(accepted::POOL, pool(), 1, &format!("{key} 0170"));
    let member = (DomainKey([0xfe; 32]), Party { node: NodeId([0xfe; 32]), addresses: words() });
    pin!(statement::POOL_MEMBERS, vec![member], 10, &format!("01 {key} {key} 02 0161 00"));
    pin!(hello::USAGE, vec![1, 2], 23, "0102");
    pin!(fabric_request::BURSTABLE, [true, false, true].into_iter().collect(), 42, "05");

    assert!(unpinned.is_empty(), "pin the bytes of {unpinned:?}");
}

#[test]
fn a_value_of_the_wrong_length_is_ignored() {
    fn lengths<M, T>(extension: Extension<M, T>) -> Vec<usize> {
        (0..40).filter(|length| read(extension, &vec![1; *length]).is_some()).collect()
    }
    assert_eq!(lengths(hello::GRANTS_ACCESS), [1]);
    assert_eq!(lengths(hello::RUN), [4]);
    assert_eq!(lengths(hello::NUMBER), [8]);
    assert_eq!(lengths(resource_offer::LONGEST_GRACE), [8]);
    assert_eq!(lengths(fabric_request::VERSION), [12]);
    assert_eq!(lengths(joined::SECRET), [32]);
}

#[test]
fn only_lenient_formats_accept_unexpected_bytes() {
    assert_eq!(read(minutes::DELETED, &[7]), Some(()));
    assert_eq!(read(hello::NAME, b"a\xff"), None);
    assert_eq!(read(accept::MESSAGE, b"a\xff").unwrap(), "a\u{fffd}");
    assert_eq!(read(resource_offer::DATA, &[0; 7]), None);
    for (rest, is_there) in [(&[][..], false), (&[2], false), (&[1, 9], true)] {
        assert_eq!(read(resource_offer::DATA, &[&[0; 8], rest].concat()), Some((Span::ZERO, is_there)));
    }
}

#[test]
fn a_long_value_is_split_into_pieces_or_left_out() {
    fn fill<M>(extension: Extension<M, Vec<u8>>, numbers: std::ops::Range<u16>) {
        let mut value: Vec<u8> = (0..=250).cycle().take(numbers.len() * 4096).collect();
        let mut extensions = Extensions::new();
        extension.write(&mut extensions, &value);
        assert_eq!(extensions, numbers.zip(value.chunks(4096).map(<[u8]>::to_vec)).collect());
        assert_eq!(extension.read(&extensions).unwrap(), value);
        value.push(0);
        extension.write(&mut extensions, &value);
        assert!(extensions.is_empty());
    }
    fill(fabric_request::ACCOUNTS, 16..28);
    fill(statement::HTTP_PARTNER, 100..104);
}

#[test]
fn a_repeated_number_is_found() {
    assert!(ascend(&[1..=1, 2..=5, 6..=6]));
    assert!(!ascend(&[1..=1, 1..=1]));
    assert!(!ascend(&[1..=1, 2..=5, 5..=5]));
    assert!(!ascend(&[1..=1, 2..=2, 1..=1]));
}
