//! Decides whether a new certificate belongs to the holder of a known one (docs/design/protocol.md). No revocation list is read.

use federation::interconnect::{CertificateFacts, PresentedCertificate, RenewalProof};
use kernel::Time;
use sha2::{Digest as _, Sha256};
use tokio_rustls::rustls::{
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, TrustAnchor, UnixTime},
};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath, anchor_from_trusted_cert};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, time::ASN1Time};

/// Maximum number of certificates in a chain; public ones have three or four.
const MAX_CHAIN: usize = 6;
/// Maximum size of a chain, which is stored and copied to other supernodes.
const MAX_CHAIN_BYTES: usize = 12 << 10;

/// Why a new certificate doesn't replace a partner's known one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoRenewal {
    #[error("federation.renewals is off")]
    Off,
    #[error(
        "this node can't tell whether the new certificate is a renewal of the expected one, because it only has the \
         expected certificate's fingerprint"
    )]
    NeverSeen,
    #[error("either the new or the expected certificate is unreadable or too large")]
    Unreadable,
    #[error("the new certificate's subject or alternative names are different")]
    OtherNames,
    #[error("the new certificate has expired")]
    Expired,
    #[error("the new certificate is not valid yet")]
    NotYetValid,
    #[error(
        "the new certificate has a different key, and the expected certificate was not issued by a certificate \
         authority"
    )]
    NoAuthority,
    #[error(
        "this node can't verify that the same authority issued both certificates: add the authority's certificate to \
         authorities.pem in the data directory"
    )]
    UnknownAuthority,
    #[error("the two certificates were not issued by the same certificate authority")]
    OtherAuthority,
    #[error("the presented certificate is older than the current one, or has already been replaced")]
    Superseded,
    #[error("the new certificate belongs to another partner, or has names that another partner has used")]
    Ambiguous,
}

/// Reads a chain whose first certificate is the peer's own; `None` if that one is unreadable or too large.
pub fn presented(chain: &[CertificateDer<'_>]) -> Option<PresentedCertificate> {
    let own = chain.first()?;
    let read = parse(own)?;
    let time = |at: ASN1Time| Time(u64::try_from(at.timestamp()).unwrap_or(0).saturating_mul(1000));
    let facts = CertificateFacts {
        content: Sha256::digest(read.tbs_certificate.as_ref()).into(),
        names: names(&read)?,
        key: Sha256::digest(read.public_key().raw).into(),
        starts: time(read.validity().not_before),
        expires: time(read.validity().not_after),
    };
    let mut bytes = 0;
    let fitting = chain.iter().take(MAX_CHAIN).take_while(|one| {
        bytes += one.len();
        bytes <= MAX_CHAIN_BYTES
    });
    let chain: Vec<Vec<u8>> = fitting.map(|one| one.to_vec()).collect();
    (!chain.is_empty()).then(|| PresentedCertificate { fingerprint: fingerprint(own), facts, chain })
}

/// Returns the SHA-256 fingerprint of a certificate.
pub fn fingerprint(certificate: &[u8]) -> [u8; 32] {
    Sha256::digest(certificate).into()
}

/// Returns the name of a certificate's holder, for people: its first host name, or else its common name.
pub fn holder(certificate: &[u8]) -> Option<String> {
    let read = parse(certificate)?;
    let host = read.subject_alternative_name().ok()?.and_then(|names| {
        names.value.general_names.iter().find_map(|name| match name {
            GeneralName::DNSName(host) => Some(*host),
            _ => None,
        })
    });
    host.or_else(|| read.subject().iter_common_name().next()?.as_str().ok()).map(str::to_owned)
}

/// Returns whether two certificates have the same key.
fn have_same_key(one: &[u8], other: &[u8]) -> bool {
    parse(one).zip(parse(other)).is_some_and(|(one, other)| one.public_key().raw == other.public_key().raw)
}

/// Returns the proof that the holder of the `known` chain has presented `next`. `roots` are the authorities of the operator and
/// of the system; `partners` are the certificates of all partners, none of which may act as an authority in between.
///
/// # Errors
/// The reason why there is no proof.
pub(super) fn prove(
    known: &[Vec<u8>],
    next: &PresentedCertificate,
    roots: &[CertificateDer<'_>],
    partners: &[Vec<u8>],
    now: Time,
) -> Result<RenewalProof, NoRenewal> {
    let known = borrowed(known);
    let chain = borrowed(&next.chain);
    let (old, old_issuers) = known.split_first().ok_or(NoRenewal::NeverSeen)?;
    let (new, new_issuers) = chain.split_first().ok_or(NoRenewal::Unreadable)?;
    let facts = presented(&known).ok_or(NoRenewal::Unreadable)?.facts;
    let (read_old, read_new) = parse(old).zip(parse(new)).ok_or(NoRenewal::Unreadable)?;
    if facts.names != next.facts.names {
        return Err(NoRenewal::OtherNames);
    } else if now < next.facts.starts {
        return Err(NoRenewal::NotYetValid);
    } else if now > next.facts.expires {
        return Err(NoRenewal::Expired);
    }
    // The known certificate may have expired. Its start may be backdated to before that of its issuer.
    let was_issued = |authority: &CertificateDer<'_>, issuers: &[CertificateDer<'_>]| {
        [facts.starts, facts.expires.min(now)].into_iter().any(|at| is_issued(old, authority, issuers, &[], at))
    };
    // Anybody can send any certificate, so one of a chain counts only if its key has signed the known certificate itself.
    let direct =
        old_issuers.iter().chain(new_issuers).filter(|issuer| was_issued(issuer, &[])).map(|issuer| (issuer, &[][..]));
    // Only the known chain leads to a root: any root could sign the key of the known issuer afterwards.
    let rooted = roots.iter().filter(|root| was_issued(root, old_issuers)).map(|root| (root, new_issuers));
    let authorities: Vec<_> = direct.chain(rooted).filter(|(authority, _)| !have_same_key(authority, old)).collect();
    if authorities.iter().any(|(authority, issuers)| is_issued(new, authority, issuers, partners, now)) {
        Ok(RenewalProof::Authority)
    } else if !authorities.is_empty() {
        // Also with the same key: its thief could otherwise displace the authority's certificate by one of its own making.
        Err(NoRenewal::OtherAuthority)
    } else if facts.key == next.facts.key && read_old.issuer().as_raw() == read_new.issuer().as_raw() {
        Ok(RenewalProof::Key)
    } else if read_old.issuer().as_raw() == read_old.subject().as_raw() {
        Err(NoRenewal::NoAuthority)
    } else {
        Err(NoRenewal::UnknownAuthority)
    }
}

/// Returns whether an authority has issued a certificate for TLS, itself or through `issuers`, none of which is `excluded`.
fn is_issued(
    certificate: &CertificateDer<'_>,
    authority: &CertificateDer<'_>,
    issuers: &[CertificateDer<'_>],
    excluded: &[Vec<u8>],
    at: Time,
) -> bool {
    let (Ok(certificate), Ok(anchor)) = (EndEntityCert::try_from(certificate), anchor_from_trusted_cert(authority))
    else {
        return false;
    };
    let anchors: [TrustAnchor<'_>; 1] = [anchor];
    let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms.all;
    let at = UnixTime::since_unix_epoch(std::time::Duration::from_millis(at.0));
    let check = |path: &VerifiedPath<'_>| {
        let mut between = path.intermediate_certificates();
        let is_excluded =
            between.any(|issuer| excluded.iter().any(|certificate| have_same_key(certificate, &issuer.der())));
        if is_excluded { Err(webpki::Error::UnknownIssuer) } else { Ok(()) }
    };
    // A partner has one certificate for both roles, but public authorities name only that of a server.
    [KeyUsage::server_auth(), KeyUsage::client_auth()]
        .into_iter()
        .any(|usage| certificate.verify_for_usage(algorithms, &anchors, issuers, at, usage, None, Some(&check)).is_ok())
}

/// Returns the digest of the subject and of the alternative names in any order; `None` if there is no name at all.
fn names(certificate: &X509Certificate<'_>) -> Option<[u8; 32]> {
    let mut names = Vec::new();
    if let Some(extension) =
        certificate.get_extension_unique(&x509_parser::oid_registry::OID_X509_EXT_SUBJECT_ALT_NAME).ok()?
    {
        use x509_parser::asn1_rs::{Any, FromDer as _};
        let mut rest = Any::from_der(extension.value).ok()?.1.data;
        while !rest.is_empty() {
            let (after, _) = Any::from_der(rest).ok()?;
            names.push(rest.get(..rest.len() - after.len())?);
            rest = after;
        }
    }
    names.sort_unstable();
    let has_name = !names.is_empty() || certificate.subject().iter().next().is_some();
    // Each part is in DER, and so has its length.
    has_name.then(|| Sha256::digest([certificate.subject().as_raw(), &names.concat()].concat()).into())
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, read)| read)
}

fn borrowed(chain: &[Vec<u8>]) -> Vec<CertificateDer<'_>> {
    chain.iter().map(|one| CertificateDer::from(&one[..])).collect()
}

#[cfg(test)]
mod tests;
