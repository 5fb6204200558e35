//! The rule for places, in virtual time.
#![allow(clippy::unwrap_used)]

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
    time::advance,
};

use super::*;

const PATIENCE: Patience = Patience { first: Duration::from_secs(1), later: Duration::from_secs(30) };

fn at(host: u8) -> IpAddr {
    [192, 0, 2, host].into()
}

fn fill(places: &ListenerPlaces, from: IpAddr) -> Vec<ListenerPlace> {
    std::iter::from_fn(|| places.try_enter(from)).collect()
}

fn displaced(places: &[ListenerPlace]) -> Vec<bool> {
    places.iter().map(|place| place.occupant.displaced.is_cancelled()).collect()
}

#[tokio::test(start_paused = true)]
async fn an_address_has_all_places_until_another_needs_its_share() {
    let places = ListenerPlaces::new(4, PATIENCE);
    let first = fill(&places, at(1));
    let second = fill(&places, at(2));
    assert_eq!((displaced(&first), displaced(&second)), (vec![true, true, false, false], vec![false; 2]));
    assert!(places.try_enter(at(1)).is_none());
    drop(second);
    assert_eq!(fill(&places, at(1)).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_busy_address_does_not_displace_the_slow_connection_of_another() {
    let places = ListenerPlaces::new(3, PATIENCE);
    let _slow = places.try_enter(at(1)).unwrap();
    advance(PATIENCE.first).await;
    assert_eq!(fill(&places, at(2)).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_local_program_waits_until_a_connection_is_idle() {
    let places = ListenerPlaces::new(2, PATIENCE);
    let local = Ipv4Addr::LOCALHOST.into();
    let start = clock::now();
    let seat = |place: Option<ListenerPlace>| {
        let (client, stream) = duplex(8);
        (client, Seated::new(stream, place.unwrap()))
    };
    let (_client, mut used) = seat(places.try_enter(local));
    let (_other, mut mute) = seat(places.try_enter(local));
    used.write_u8(1).await.unwrap();
    let (third, read) = tokio::join!(places.enter(local), mute.read_u8());
    assert_eq!(
        (read.unwrap_err().kind(), clock::now() - start),
        (std::io::ErrorKind::ConnectionAborted, PATIENCE.first)
    );
    let (_client, mut third) = seat(third);
    third.write_u8(1).await.unwrap();
    assert!(places.enter(local).await.is_some());
    assert_eq!(clock::now() - start, PATIENCE.later);
    assert!(used.write_u8(1).await.is_err());
    assert!(third.write_u8(1).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_waiting_connection_displaces_one_of_an_address_above_its_share() {
    let places = ListenerPlaces::new(100, PATIENCE);
    let many: Vec<_> = (0..4).filter_map(|_| places.try_enter(at(1))).collect();
    many[3].make_room(3);
    assert_eq!(displaced(&many), [false; 4]);
    let waiting = places.try_enter(at(2)).unwrap();
    waiting.make_room(3);
    waiting.make_room(3);
    assert_eq!(displaced(&many), [true, false, false, false]);
}

#[test]
fn the_addresses_of_one_machine_are_one_origin() {
    let origin = |text: &str| Origin::of(text.parse().unwrap());
    assert_eq!(origin("2001:db8::1"), origin("2001:db8::ffff:0:0:2"));
    assert_ne!(origin("2001:db8::1"), origin("2001:db8:0:1::1"));
    assert_eq!(origin("::ffff:192.0.2.1"), origin("192.0.2.1"));
    assert_ne!(origin("::ffff:192.0.2.1"), origin("::ffff:192.0.2.2"));
}
