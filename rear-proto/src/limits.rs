//! Validation of everything that other nodes send: limits on sizes and checks for contradictions. Each message is
//! checked once on arrival, so the code behind need not check sizes and names again.
//!
//! The transport limits the size of a whole message; this module limits its parts. Signed values are checked when they
//! are opened ([`Signable::validate`](crate::signed::Signable::validate)). No check here depends on the sender or the
//! time.

mod capacity;
mod fabric;
mod flavour;
mod governance;
mod message;
mod operator;
mod signed;

use kernel::{Resources, Span};

use crate::{
    flavour::Party,
    refusal::{Code, Refusal},
    story::{MAX_STEPS, Step, StepNode},
};

/// The most flavours that a LIST may request, and that a response may have.
pub const MAX_LIST: u32 = 256;
/// The most flavours that a LIST may exclude.
pub const MAX_EXCLUDED: usize = 256;
/// The most nodes that a LIST may have passed, and the most hops that it may still take.
pub const MAX_HOPS: usize = 16;
/// The most contracts in a KEEPALIVE and in the response.
pub const MAX_KEEPALIVE: usize = 4096;
/// How often a DELETE_FOLDER is passed on: by the owner's supernode, a domain that resells, and the provider's supernode.
pub const MAX_DELETION_HOPS: u8 = 3;
/// The most receipts in the response to it.
pub const MAX_RECEIPTS: usize = 4096;
/// The most partners' terms in a KEEPALIVE: at most 85 bytes each, so they take a third of a request's frame.
pub const MAX_SHARES: usize = 1024;
/// The most bytes of a signed value without lists, such as an order. Its receiver stores it, with any unknown fields.
pub const MAX_SMALL_VALUE: usize = 16 << 10;
/// The most bytes of a workload's registry logins. Each container has at most one, and the longest have a few kilobytes.
pub const MAX_LOGINS: usize = 256 << 10;
/// The most addresses of one party.
pub const MAX_ADDRESSES: usize = 16;
/// The most issuers on a domain's list.
pub const MAX_ISSUERS: usize = 64;
/// The most supernodes in a domain's description.
pub const MAX_SUPERNODES: usize = 64;
/// The most removed nodes in a domain's description: 40 bytes each, so that HELLO fits its frame.
pub const MAX_REVOKED: usize = 2048;
/// The most members that a new member learns on joining.
pub const MAX_PEERS: usize = 256;
/// The most members that one HELLO names. They are a sample: a node hears of the others from other peers.
pub const MAX_KNOWN_MEMBERS: usize = 16;
/// The most nodes in an issuer's roster: 48 KiB with the longest names and limits.
pub const MAX_ROSTER: usize = 256;
/// The most months with signed usage in one HELLO. Nodes only sign for the last year.
pub const MAX_SIGNED_MONTHS: usize = 16;
/// The most bytes of the message that comes with a request for a partnership.
pub const MAX_REQUEST_MESSAGE: usize = 512;
/// The most shares of zones with federations at one supernode.
pub const MAX_FEDERATION_SHARES: usize = 256;
/// The most members of a federation.
pub const MAX_MEMBERS: usize = 512;
/// The most decisions that a proposal may build on directly.
pub const MAX_PARENTS: usize = 64;
/// The most ids of governance messages in one message: 32 bytes each, so they take half of a request's frame.
pub const MAX_GOVERNANCE_IDS: usize = 4096;
/// The most governance messages in one message.
pub const MAX_GOVERNANCE_MESSAGES: usize = 1024;
/// The most zones that a domain may share with a partner, and the most that it may request of one.
pub const MAX_ZONES: usize = 256;
/// The most partners in one message.
pub const MAX_PARTNERS: usize = 64;
/// The most bytes of the names in a supernode's report: enough for about 2,000 names of the greatest length.
pub const MAX_REPORT: usize = 128 << 10;
/// The most groups in a capacity digest. This version makes fewer, so that others may send more.
pub const MAX_GROUPS: usize = 64;
/// The most bytes of a capacity digest, about thirty times the size of those that this version makes. A node stores one
/// digest for each of a partner's supernodes, and short words take twenty times as much space in memory.
pub const MAX_DIGEST: usize = 32 << 10;
/// The most flavours in one WITHDRAW.
pub const MAX_WITHDRAWN: usize = 4096;
/// The most bytes of a word: a name, a tag, a multiaddress, a runtime or a location.
pub const MAX_WORD: usize = 256;
/// The most bytes of a text for people: a description or a reason.
pub const MAX_TEXT: usize = 4 << 10;
/// The most bytes of a service's configuration template, which is a JSON Schema.
pub const MAX_TEMPLATE: usize = 16 << 10;
/// The most items in a list of words: tags, standards, runtimes or hosts.
pub const MAX_WORDS: usize = 64;
/// The most hosts that an offer allows. Even with the longest names, the offer then fits a request's frame.
pub const MAX_HOSTS: usize = 256;
/// The most bytes of the name of a workload or a port, which is a DNS label (RFC 1123).
pub const MAX_LABEL: usize = 63;
/// The most ports of a workload.
pub const MAX_PORTS: usize = 16;
/// The most arguments, and the most variables, of a workload.
pub const MAX_ARGUMENTS: usize = 128;
/// The most bytes of one argument or variable.
pub const MAX_ARGUMENT: usize = 32 << 10;
/// The most bytes of all arguments and variables of a workload together.
pub const MAX_ARGUMENTS_TOTAL: usize = 128 << 10;
/// The most bytes of a workload's accounts at purchased services.
pub const MAX_ACCOUNTS: usize = 48 << 10;
/// The most bytes of a list of a workload's volumes with their sizes: enough for 1,000 volumes with keys of 80 bytes.
/// A Status has two such lists and the warnings, which together fit a request's frame.
pub const MAX_VOLUME_LIST: usize = 96 << 10;
/// The most bytes of all warnings about a workload.
pub const MAX_WARNINGS: usize = 48 << 10;
/// The most log lines in one response.
pub const MAX_LINES: usize = 4096;
/// The bytes of output that are kept of a workload's run, with one for each line break.
pub const LOG_BYTES: usize = 1 << 20;
/// The most lines among them. Each takes memory besides its text, so only a log of lines with five characters or more fills the bytes.
pub const LOG_LINES: usize = 200_000;
/// The most bytes of one log line; drivers cut lines shorter.
pub const MAX_LINE: usize = 64 << 10;
/// The longest deadline of a request. It bounds how long nodes remember requests, which is twice the deadline.
pub const MAX_DEADLINE: Span = Span::secs(600);
/// The longest time that a flavour may stay valid without an update.
pub const MAX_LIFETIME: Span = Span::secs(30 * 86_400);
/// The longest term of a contract: a century, so that sums of terms never reach the latest possible time.
pub const MAX_TERM: Span = Span::secs(100 * 365 * 86_400);
/// The largest amount of money: 10¹² units of the currency, which leaves room for a relay's margin.
pub const MAX_MONEY: u64 = 1_000_000_000_000_000_000;

fn at_most(what: &str, count: usize, most: usize) -> Result<(), Refusal> {
    if count <= most {
        return Ok(());
    }
    Err(Refusal::new(Code::TooLarge, format!("too many {what}: {count}, the limit is {most}")))
}

fn malformed(what: &str, why: &str) -> Refusal {
    Refusal::new(Code::Malformed, format!("{what} {why}"))
}

/// Checks a word that is printed and compared; it may be empty.
fn word(what: &str, word: &str) -> Result<(), Refusal> {
    at_most(&format!("bytes in the {what}"), word.len(), MAX_WORD)?;
    if word.chars().any(char::is_control) { Err(malformed(what, "must have no control characters")) } else { Ok(()) }
}

fn name(what: &str, name: &str) -> Result<(), Refusal> {
    if name.is_empty() { Err(malformed(what, "must not be empty")) } else { word(what, name) }
}

fn words(what: &str, list: &[String]) -> Result<(), Refusal> {
    at_most(what, list.len(), MAX_WORDS)?;
    list.iter().try_for_each(|one| word(what, one))
}

/// Checks the length of a text for people. Control characters are removed when it is shown.
fn text(what: &str, text: &str, most: usize) -> Result<(), Refusal> {
    at_most(&format!("bytes in the {what}"), text.len(), most)
}

/// Checks the name of a domain: 1 to [`MAX_WORD`] bytes without control characters.
///
/// # Errors
/// `TooLarge` or `Malformed`, with a sentence that names the problem.
pub fn domain_name(name: &str) -> Result<(), Refusal> {
    self::name("domain name", name)
}

/// Checks an operator's name for a partner: a DNS label, because commands, settings and paths contain it.
///
/// # Errors
/// `TooLarge` or `Malformed`, with a sentence that names the problem.
pub fn partner_name(name: &str) -> Result<(), Refusal> {
    label("partner name", name)
}

/// Checks the name of a port.
///
/// # Errors
/// `TooLarge` or `Malformed`, with a sentence that names the problem.
pub fn port_name(name: &str) -> Result<(), Refusal> {
    label("port name", name)
}

/// Checks the name of an offered service.
///
/// # Errors
/// `TooLarge` or `Malformed`, with a sentence that names the problem.
pub fn service_name(name: &str) -> Result<(), Refusal> {
    self::name("service name", name)
}

/// Checks the name of a workload, a port or a partner.
pub(crate) fn label(what: &str, label: &str) -> Result<(), Refusal> {
    at_most(&format!("bytes in the {what}"), label.len(), MAX_LABEL)?;
    let inner = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    if label.is_empty() || !label.bytes().all(inner) || label.starts_with('-') || label.ends_with('-') {
        return Err(malformed(what, "must be lower-case letters, digits and hyphens, with no hyphen at either end"));
    }
    Ok(())
}

fn addresses(list: &[String]) -> Result<(), Refusal> {
    at_most("addresses", list.len(), MAX_ADDRESSES)?;
    list.iter().try_for_each(|address| name("address", address))
}

fn party(party: &Party) -> Result<(), Refusal> {
    addresses(&party.addresses)
}

fn steps(steps: &[Step]) -> Result<(), Refusal> {
    at_most("steps", steps.len(), MAX_STEPS)?;
    steps.iter().try_for_each(|step| match &step.node {
        StepNode::Node(_) => Ok(()),
        StepNode::Behind(letter) => word("step's place", letter),
    })
}

fn deadline(span: Span) -> Result<(), Refusal> {
    longest("deadline", span, MAX_DEADLINE)
}

fn longest(what: &str, span: Span, most: Span) -> Result<(), Refusal> {
    if span <= most {
        return Ok(());
    }
    Err(Refusal::new(Code::TooLarge, format!("the {what} of {span} exceeds the maximum of {most}")))
}

fn part(what: &str, part: &Resources, whole: &Resources) -> Result<(), Refusal> {
    whole.holds(part).map_err(|short| {
        malformed(
            what,
            &format!("has {} {}, but the offer's total is {}", short.wanted, short.resource, short.available),
        )
    })
}
