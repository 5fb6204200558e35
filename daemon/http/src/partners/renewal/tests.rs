//! Renewals that count, and certificates that only look like one.
#![allow(clippy::unwrap_used)]

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, date_time_ymd,
};

use super::{NoRenewal::*, RenewalProof::*, *};

/// The start of the year 2030.
const NOW: Time = Time(1_893_456_000_000);

struct Made {
    certificate: rcgen::Certificate,
    issuer: Issuer<'static, KeyPair>,
}

impl Made {
    fn der(&self) -> CertificateDer<'static> {
        self.certificate.der().clone()
    }
}

fn gamma() -> CertificateParams {
    let mut params = CertificateParams::new(["gamma.example".to_owned(), "gw.gamma.example".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "Gamma");
    (params.not_before, params.not_after) = (date_time_ymd(2029, 1, 1), date_time_ymd(2031, 1, 1));
    params
}

fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

fn with_key(params: CertificateParams, key: KeyPair, by: Option<&Made>) -> Made {
    let certificate = match by {
        Some(by) => params.signed_by(&key, &by.issuer),
        None => params.self_signed(&key),
    };
    Made { certificate: certificate.unwrap(), issuer: Issuer::new(params, key) }
}

fn made(params: CertificateParams, by: Option<&Made>) -> Made {
    with_key(params, KeyPair::generate().unwrap(), by)
}

fn key_of(made: &Made) -> KeyPair {
    KeyPair::from_pem(&made.issuer.key().serialize_pem()).unwrap()
}

fn check_with(old: &[&Made], new: &[&Made], roots: &[&Made], partners: &[&Made]) -> Result<RenewalProof, NoRenewal> {
    let ders = |all: &[&Made]| all.iter().map(|one| one.der()).collect::<Vec<_>>();
    let partners: Vec<_> = partners.iter().map(|one| one.der().to_vec()).collect();
    prove(&presented(&ders(old)).unwrap().chain, &presented(&ders(new)).unwrap(), &ders(roots), &partners, NOW)
}

fn check(old: &[&Made], new: &[&Made], roots: &[&Made]) -> Result<RenewalProof, NoRenewal> {
    check_with(old, new, roots, &[])
}

#[test]
fn the_authority_may_come_with_either_certificate_or_from_the_operator() {
    let ca = made(authority("Authority"), None);
    let mut expired = gamma();
    expired.not_after = date_time_ymd(2029, 6, 1);
    let mut reordered = gamma();
    reordered.subject_alt_names.reverse();
    let old = made(expired, Some(&ca));
    let new = made(reordered, Some(&ca));
    assert_eq!(check(&[&old, &ca], &[&new], &[]), Ok(Authority));
    assert_eq!(check(&[&old], &[&new, &ca], &[]), Ok(Authority));
    assert_eq!(check(&[&old], &[&new], &[&ca]), Ok(Authority));
    assert_eq!(check(&[&old], &[&new], &[]), Err(UnknownAuthority));
}

#[test]
fn an_unchanged_key_needs_no_authority() {
    for ca in [Some(made(authority("Authority"), None)), None] {
        let old = made(gamma(), ca.as_ref());
        assert_eq!(check(&[&old], &[&with_key(gamma(), key_of(&old), ca.as_ref())], &[]), Ok(Key));
    }
}

#[test]
fn an_unchanged_key_does_not_overrule_a_known_authority() {
    let ca = made(authority("Authority"), None);
    let namesake = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    let [issued, forged] = [&ca, &namesake].map(|by| with_key(gamma(), key_of(&old), Some(by)));
    assert_eq!(check(&[&old, &ca], &[&issued], &[]), Ok(Authority));
    assert_eq!(check(&[&old, &ca], &[&forged, &namesake], &[]), Err(OtherAuthority));
    assert_eq!(check(&[&old], &[&forged], &[&ca]), Err(OtherAuthority));
}

#[test]
fn another_intermediate_needs_a_trusted_root() {
    let root = made(authority("Root"), None);
    let first = made(authority("R1"), Some(&root));
    let second = made(authority("R2"), Some(&root));
    let old = made(gamma(), Some(&first));
    let new = made(gamma(), Some(&second));
    assert_eq!(check(&[&old, &first], &[&new, &second], &[&root]), Ok(Authority));
    assert_eq!(check(&[&old, &first, &root], &[&new, &second, &root], &[]), Err(OtherAuthority));
}

#[test]
fn other_times_names_and_purposes_are_refused() {
    let ca = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    let changes: [(fn(&mut CertificateParams), _); 5] = [
        (|params| params.not_after = date_time_ymd(2029, 12, 31), Expired),
        (|params| params.not_before = date_time_ymd(2030, 1, 2), NotYetValid),
        (|params| params.distinguished_name.push(DnType::CommonName, "Delta"), OtherNames),
        (|params| params.subject_alt_names.truncate(1), OtherNames),
        (|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::EmailProtection], OtherAuthority),
    ];
    for (change, why) in changes {
        let mut params = gamma();
        change(&mut params);
        assert_eq!(check(&[&old, &ca], &[&made(params.clone(), Some(&ca)), &ca], &[&ca]), Err(why));
        if why != OtherAuthority {
            assert_eq!(check(&[&old], &[&with_key(params, key_of(&old), Some(&ca))], &[]), Err(why));
        }
    }
}

#[test]
fn another_authority_with_the_same_name_is_refused_even_if_it_is_trusted() {
    let ca = made(authority("Authority"), None);
    let namesake = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    let new = made(gamma(), Some(&namesake));
    assert_eq!(check(&[&old], &[&new, &namesake], &[]), Err(UnknownAuthority));
    assert_eq!(check(&[&old], &[&new, &namesake, &ca], &[&namesake]), Err(OtherAuthority));
    // It also signs the key of the real authority, so that both certificates lead to it.
    let other = made(authority("Other"), None);
    let crossed = with_key(authority("Authority"), key_of(&ca), Some(&other));
    let new = made(gamma(), Some(&other));
    assert_eq!(check(&[&old, &ca], &[&new, &crossed, &other], &[&other]), Err(OtherAuthority));
}

#[test]
fn a_self_signed_copy_is_refused() {
    let ca = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    for copy in [made(gamma(), None), with_key(gamma(), key_of(&old), None)] {
        assert_eq!(check(&[&old, &ca], &[&copy, &copy], &[]), Err(OtherAuthority));
    }
    assert_eq!(check(&[&made(gamma(), None)], &[&made(gamma(), None)], &[]), Err(NoAuthority));
}

#[test]
fn the_partners_own_certificate_is_no_authority() {
    let ca = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    assert_eq!(check(&[&old, &ca], &[&made(gamma(), Some(&old)), &old, &ca], &[&ca]), Err(OtherAuthority));
    let alone = made(gamma(), None);
    assert_eq!(check(&[&alone], &[&made(gamma(), Some(&alone)), &alone], &[]), Err(NoAuthority));
}

#[test]
fn another_partner_of_the_same_authority_is_no_authority() {
    let ca = made(authority("Authority"), None);
    let old = made(gamma(), Some(&ca));
    for is_ca in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        let mut params = authority("Delta");
        params.is_ca = is_ca;
        let delta = made(params, Some(&ca));
        let new = made(gamma(), Some(&delta));
        assert_eq!(check_with(&[&old, &ca], &[&new, &delta, &ca], &[&ca], &[&old, &delta]), Err(OtherAuthority));
    }
}

#[test]
fn bytes_that_are_no_certificate_are_not_read() {
    let der = made(gamma(), None).der();
    assert_eq!(holder(&der).as_deref(), Some("gamma.example"));
    assert!((0..der.len()).all(|length| presented(&[CertificateDer::from(&der[..length])]).is_none()));
}
