//! Resolves texts to ids: a full id, a part of one as printed in tables, or a name.
//!
//! All calls with an id resolve it here, so that every command accepts the same texts, and rejects empty ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
};

use agent::Managers;
use daemon_http::problem::Problem;
use federation::interconnect::Relationship;
use kernel::{ContractId, DomainKey, FlavourId, IntentId, Key, NodeId, ParseIdError, Time};
use orchestrator::IntentView;
use rear_proto::{Code, Refusal, flavour::Domain};

use daemon_views::providers::partner_names;

use super::reader::Intents;
use crate::{
    State,
    callers::ownership,
    schema::{Intent, Phase},
};

/// Minimum length of a partial id. Short names such as `db` or `fe` are also valid beginnings of ids: after their
/// object is deleted, they must not match the id of another.
const MIN_PART: usize = 4;
/// Maximum number of matches that an error lists, so that they fit into its text with their names.
const MAX_LISTED: usize = 6;
/// Characters of an id that an error shows, as in tables.
const SHOWN: usize = 12;
/// Characters of a name or of the requested text that an error shows.
const MAX_WORD: usize = 24;
/// Tables print this before the last characters of a node's id.
const ELLIPSIS: char = '…';

/// Whether an object is alive. A name refers to the matches with the highest value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Liveness {
    /// Deleted, and only displayed.
    Gone,
    /// Deleted, but its data is left.
    Kept,
    /// Ended, but not deleted yet.
    Ended,
    /// Alive.
    Live,
}

impl Liveness {
    pub(crate) fn of_intent(phase: &Phase, has_data: bool) -> Self {
        if *phase == Phase::Deleted {
            if has_data { Self::Kept } else { Self::Gone }
        } else if phase.has_ended() {
            Self::Ended
        } else {
            Self::Live
        }
    }
}

/// An object that a text may refer to.
pub(crate) struct NamedObject<T> {
    pub(crate) id: T,
    /// The id as printed.
    pub(crate) text: String,
    /// The name that its user has given it, if any.
    pub(crate) name: Option<String>,
    /// A word that distinguishes it from others with the same name, such as its phase.
    pub(crate) state: String,
    pub(crate) liveness: Liveness,
    /// When it began. A name refers to the newest of several objects that have this.
    pub(crate) since: Option<Time>,
}

impl<T: ToString> NamedObject<T> {
    pub(crate) fn new(id: T, state: &str) -> Self {
        Self { text: id.to_string(), id, name: None, state: state.to_owned(), liveness: Liveness::Live, since: None }
    }
}

/// Returns the partner with this name or key.
pub(crate) async fn partner(state: &State, name: &str) -> Result<Option<Domain>, Problem> {
    let wanted = name.to_owned();
    let query = move |managers: &Managers, now: Time| {
        let mut partners = managers.federation.partners(now);
        partners
            .find(|partner| partner.name == wanted || partner.domain.key.to_string() == wanted)
            .map(|partner| partner.domain)
    };
    Ok(state.0.agent.read(query).await?)
}

/// Returns the partner with this name or key, which must have nodes.
pub(crate) async fn partner_with_nodes(state: &State, name: &str) -> Result<Domain, Problem> {
    if let Some(domain) = partner(state, name).await? {
        return Ok(domain);
    }
    Err(if any_partner(state, name).await?.is_some() {
        Problem::malformed(format!(
            "partner '{name}' uses HTTP and has no nodes or offers: `tombolo zone list` shows its zones, and \
             `tombolo library subscribe {name} ITEM` follows its library"
        ))
    } else {
        Problem::not_found(format!("there is no partner '{name}'"))
    })
}

/// Returns the partner with this name or key, which may use HTTP.
pub(crate) async fn any_partner(state: &State, name: &str) -> Result<Option<DomainKey>, Problem> {
    let mut names = state.0.agent.read(partner_names).await?.into_iter();
    Ok(names.find(|(domain, known)| known == name || domain.to_string() == name).map(|(domain, _)| domain))
}

/// Reads from the relationship with the partner of this name, if there is one.
pub(crate) async fn relationship<T: Send + 'static>(
    state: &State,
    name: &str,
    read: impl FnOnce(&Relationship) -> Option<T> + Send + 'static,
) -> Result<Option<T>, Problem> {
    let name = name.to_owned();
    let query = move |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        read(interconnect.relationship(&interconnect.named(&name)?)?)
    };
    Ok(state.0.agent.read(query).await?)
}

pub(crate) async fn uses_http(state: &State, partner: &str) -> Result<bool, Problem> {
    Ok(relationship(state, partner, |relationship| relationship.web().cloned()).await?.is_some())
}

/// Returns the id of the object that a text refers to. `kind` names its type for errors, such as "intent".
///
/// Tries the full id first, then the name, then the start of an id, or the end of a node's.
///
/// # Errors
/// `NotFound` if the text is empty or matches nothing; `Malformed` with the matches if there are several.
pub(crate) fn resolve<T: Copy>(kind: &str, wanted: &str, all: &[NamedObject<T>]) -> Result<T, Refusal> {
    let wanted = not_empty(kind, wanted)?;
    let start = wanted.to_ascii_lowercase();
    let is_node = kind == "node";
    let end = wanted.trim_start_matches(ELLIPSIS);
    let is_short = end.chars().count() < MIN_PART;
    let is_part = |known: &&NamedObject<T>| {
        let is_end = is_node && (known.text.starts_with(wanted) || known.text.ends_with(end));
        !is_short && (known.text.starts_with(&start) || is_end)
    };
    let is_named = |known: &&NamedObject<T>| known.name.as_deref() == Some(wanted);
    if let Some(known) = all.iter().find(|known| known.text == start || known.text == wanted) {
        return Ok(known.id);
    }
    let highest = all.iter().filter(is_named).map(|known| known.liveness).max();
    let found: Vec<_> = match highest {
        Some(highest) => {
            let named = all.iter().filter(is_named).filter(|known| known.liveness == highest);
            match named.clone().filter(|known| known.since.is_some()).max_by_key(|known| known.since) {
                Some(newest) => vec![newest],
                None => named.collect(),
            }
        }
        None => all.iter().filter(is_part).collect(),
    };
    match found.as_slice() {
        [one] => Ok(one.id),
        [] => {
            let hint =
                if is_short { format!("; a partial id needs at least {MIN_PART} characters") } else { String::new() };
            Err(Refusal::new(Code::NotFound, format!("there is no {kind} '{}' here{hint}", shortened(wanted))))
        }
        many => Err(Refusal::new(Code::Malformed, ambiguous(kind, wanted, many))),
    }
}

/// Returns a text without surrounding whitespace.
///
/// # Errors
/// `NotFound` if nothing remains, or only the ellipsis of a shortened id: an unset variable in a script must not match
/// anything.
pub(crate) fn not_empty<'a>(kind: &str, wanted: &'a str) -> Result<&'a str, Refusal> {
    let wanted = wanted.trim();
    if wanted.trim_start_matches(ELLIPSIS).is_empty() {
        return Err(Refusal::new(Code::NotFound, format!("the id or name of the {kind} is empty")));
    }
    Ok(wanted)
}

fn ambiguous<T>(kind: &str, wanted: &str, many: &[&NamedObject<T>]) -> String {
    let listed = many.iter().take(MAX_LISTED).map(|known| {
        let skip = if kind == "node" { known.text.len().saturating_sub(SHOWN) } else { 0 };
        let id: String = known.text.chars().skip(skip).take(SHOWN).collect();
        match &known.name {
            Some(name) if name != wanted => format!("{id} ({}, {})", shortened(name), known.state),
            Some(_) | None => format!("{id} ({})", known.state),
        }
    });
    let listed: Vec<_> = listed.collect();
    let more = if many.len() > MAX_LISTED { format!(" and {} more", many.len() - MAX_LISTED) } else { String::new() };
    let count = many.len();
    let listed = listed.join(", ");
    format!("'{}' matches {count} {kind}s: {listed}{more}; use one of these ids", shortened(wanted))
}

fn shortened(word: &str) -> String {
    word.chars().take(MAX_WORD).collect()
}

/// Returns the id that a text refers to. A full id is accepted even if it is unknown here.
async fn find<T>(
    state: &State,
    kind: &'static str,
    wanted: &str,
    list: impl FnOnce(&Managers, Time) -> Vec<NamedObject<T>> + Send + 'static,
) -> Result<T, Problem>
where
    T: FromStr<Err = ParseIdError> + Copy + Send + 'static,
{
    let text = not_empty(kind, wanted)?;
    if let Ok(id) = text.parse() {
        return Ok(id);
    }
    let all = state.0.agent.read(list).await?;
    Ok(resolve(kind, text, &all)?)
}

/// Returns the intent that a text refers to. For a user, it never returns that of somebody else.
pub(crate) async fn intent(state: &State, wanted: &str) -> Result<IntentId, Problem> {
    intent_among(state, wanted, &[]).await
}

/// Like [`intent`], but the intents that a lab's node manages for this member count, too.
pub(crate) async fn intent_among(state: &State, wanted: &str, at_lab: &[Intent]) -> Result<IntentId, Problem> {
    let text = not_empty("workload", wanted)?;
    if let (Ok(id), None) = (text.parse(), state.user()) {
        return Ok(id);
    }
    let text = without_node_user(state, text).await?;
    let all = state.0.reader.intents().await?;
    let name = full_name(state, &all, text)?;
    let shown = |view: &IntentView| match view.full_name() {
        known if known == name => Some(text.to_owned()),
        known => state.has_access(view.user).then_some(known),
    };
    let known = all.views().map(|view| NamedObject {
        name: shown(view),
        liveness: Liveness::of_intent(&view.phase.into(), !view.kept.is_empty()),
        since: Some(view.arrived),
        ..NamedObject::new(view.id, view.phase.name())
    });
    let at_lab = at_lab.iter().map(|intent| NamedObject {
        name: Some(intent.name.clone()),
        liveness: Liveness::of_intent(&intent.phase, !intent.kept.is_empty()),
        since: intent.created_at,
        ..NamedObject::new(intent.id, &intent.phase.to_string())
    });
    let id = resolve("workload", text, &known.chain(at_lab).collect::<Vec<_>>())?;
    ownership::check_owner(state, all.get(&id).and_then(|view| view.user))?;
    Ok(id)
}

/// Returns the full name that a text refers to. A caller without a user may omit `@USER` if only one user has that name.
fn full_name(state: &State, all: &Intents, text: &str) -> Result<String, Problem> {
    let own = state.full_name(text);
    let namesakes = all.views().filter(|view| view.name == text && state.has_access(view.user));
    let names: BTreeSet<_> = namesakes.map(IntentView::full_name).collect();
    if names.contains(&own) {
        return Ok(own);
    }
    if names.len() > 1 {
        let listed = Vec::from_iter(names.into_iter().take(MAX_LISTED)).join(" or ");
        return Err(Problem::malformed(format!("several users have a workload '{text}': use {listed}")));
    }
    Ok(names.into_iter().next().unwrap_or(own))
}

/// Turns `NAME@USER` into `NAME` at that user's member, which shows its intents as hers but stores them without a user.
pub(crate) async fn without_node_user<'a>(state: &State, text: &'a str) -> Result<&'a str, Problem> {
    let (name, Some(user)) = orchestrator::intent::split_name(text) else { return Ok(text) };
    let node_user = state.0.agent.read(|managers, _| managers.federation.rosters().node_user()).await?;
    Ok(if node_user == Some(user) { name } else { text })
}

/// Returns the intent to restore. A name refers to the newest ended intent that has left data.
pub(crate) async fn restored(state: &State, wanted: &str) -> Result<IntentId, Problem> {
    let all = state.0.reader.intents().await?;
    let name = full_name(state, &all, wanted)?;
    let ended = all.views().filter(|view| view.phase.has_ended() && state.has_access(view.user));
    let with_data = ended.filter(|view| view.full_name() == name && !view.kept.is_empty());
    let newest = with_data.max_by_key(|view| view.arrived).map(|view| view.id);
    if let Some(id) = newest { Ok(id) } else { intent(state, wanted).await }
}

/// Returns the contract that a text refers to.
pub(crate) async fn contract(state: &State, wanted: &str) -> Result<ContractId, Problem> {
    find(state, "contract", wanted, |managers, _| {
        managers.contract.contracts().map(|view| NamedObject::new(view.id, view.state.name())).collect()
    })
    .await
}

/// Returns the reservation that a text refers to.
pub(crate) async fn reservation(state: &State, wanted: &str) -> Result<Key, Problem> {
    find(state, "reservation", wanted, |managers, now| {
        managers.contract.reservations(now).map(|view| NamedObject::new(view.id, view.state.name())).collect()
    })
    .await
}

/// Returns the reservation, contract or allocation that a text refers to: all three can be released.
pub(crate) async fn released(state: &State, wanted: &str) -> Result<Key, Problem> {
    find(state, "reservation, contract or allocation", wanted, |managers, now| {
        let reservations = managers.contract.reservations(now).map(|view| (view.id, view.state.name()));
        let contracts = managers.contract.contracts().map(|view| (Key(view.id.0), view.state.name()));
        let allocations = managers.rear.allocations().map(|view| (Key(view.id.0), view.status.name()));
        reservations.chain(contracts).chain(allocations).map(|(id, state)| NamedObject::new(id, state)).collect()
    })
    .await
}

/// Returns the flavour that a text refers to, among this node's own and the known candidates.
pub(crate) async fn flavour(state: &State, wanted: &str) -> Result<FlavourId, Problem> {
    find(state, "flavour", wanted, |managers, now| {
        let own = managers.rear.flavours().map(|flavour| (flavour.id, "own"));
        let offered = managers.discovery.candidates(now).map(|view| (view.flavour.id, "offered"));
        // Several providers may offer the same flavour.
        let all: BTreeMap<_, _> = offered.chain(own).collect();
        all.into_iter().map(|(id, state)| NamedObject::new(id, state)).collect()
    })
    .await
}

/// Returns the node that a text refers to: this one, a member of its domain, or the provider of a known candidate.
pub(crate) async fn node(state: &State, wanted: &str) -> Result<NodeId, Problem> {
    let me = state.0.id;
    find(state, "node", wanted, move |managers, now| {
        let names = managers.federation.own_domain().names();
        let members = managers.federation.members().map(|member| (member.node, member.role.name()));
        let providers = managers.discovery.candidates(now).map(|view| (view.flavour.provider.node, "provider"));
        let all: BTreeMap<_, _> = providers.chain(members).chain([(me, "this node")]).collect();
        let named = |(id, state)| NamedObject { name: names.get(&id).cloned(), ..NamedObject::new(id, state) };
        all.into_iter().map(named).collect()
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(id: u8, text: &str, name: &str, state: &str) -> NamedObject<u8> {
        let name = Some(name.to_owned()).filter(|name| !name.is_empty());
        let liveness = match state {
            "Deleted" => Liveness::Gone,
            "Failed" => Liveness::Ended,
            _ => Liveness::Live,
        };
        NamedObject { id, text: text.to_owned(), name, state: state.to_owned(), liveness, since: None }
    }

    fn found(kind: &str, wanted: &str, all: &[NamedObject<u8>]) -> Result<u8, String> {
        resolve(kind, wanted, all).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn an_empty_text_matches_nothing() {
        let one = [known(1, "a1b2", "hello", "Running")];
        for empty in ["", " ", "\t\n"] {
            let error = found("intent", empty, &one);
            assert_eq!(error, Err("NotFound: the id or name of the intent is empty".to_owned()));
        }
    }

    #[test]
    fn an_id_its_start_and_a_name_resolve_to_the_same_object() {
        let all = [known(1, "a1b2c3", "hello", "Running"), known(2, "a1ffff", "other", "Running")];
        for wanted in ["a1b2c3", "A1B2C3", "A1b2", " a1b2\n", "hello"] {
            assert_eq!(found("intent", wanted, &all), Ok(1), "{wanted}");
        }
        assert_eq!(found("intent", "b2c3", &all), Err("NotFound: there is no intent 'b2c3' here".to_owned()));
    }

    #[test]
    fn a_short_text_does_not_match_ids() {
        let one = [known(1, "db17c0", "hello", "Running")];
        let error = "NotFound: there is no intent 'db' here; a partial id needs at least 4 characters";
        assert_eq!(found("intent", "db", &one), Err(error.to_owned()));
        assert_eq!(found("intent", "db17", &one), Ok(1));
    }

    #[test]
    fn a_node_is_named_by_the_end_that_tables_print() {
        let all = [known(1, "12D3KooWabcdEFGH", "", "node"), known(2, "12D3KooWabcdWXYZ", "", "node")];
        for wanted in ["…cdEFGH", "cdEFGH", "12D3KooWabcdE"] {
            assert_eq!(found("node", wanted, &all), Ok(1), "{wanted}");
        }
        let error = found("node", "…", &all[..1]);
        assert_eq!(error, Err("NotFound: the id or name of the node is empty".to_owned()));
        let error = found("node", "12D3", &all);
        let listed =
            "Malformed: '12D3' matches 2 nodes: KooWabcdEFGH (node), KooWabcdWXYZ (node); use one of these ids";
        assert_eq!(error, Err(listed.to_owned()));
    }

    #[test]
    fn a_name_prefers_live_objects_and_ambiguous_ones_are_listed() {
        let mut all = vec![
            known(1, "a1", "hello", "Deleted"),
            known(2, "b0b0b2", "hello", "Running"),
            known(3, "c3", "ended", "Failed"),
            known(4, "d4", "ended", "Deleted"),
        ];
        assert_eq!(found("intent", "hello", &all), Ok(2));
        assert_eq!(found("intent", "ended", &all), Ok(3), "a name must prefer an ended intent to a deleted one");
        all.push(known(5, "b0b0b5", "hello", "Deploying"));
        let live = "Malformed: 'hello' matches 2 intents: b0b0b2 (Running), b0b0b5 (Deploying); use one of these ids";
        let start = "Malformed: 'b0b0' matches 2 intents: b0b0b2 (hello, Running), b0b0b5 (hello, Deploying); use one \
                     of these ids";
        assert_eq!(found("intent", "b0b0", &all), Err(start.to_owned()));
        assert_eq!(found("intent", "hello", &all), Err(live.to_owned()));
    }

    #[test]
    fn a_name_means_the_newest_live_intent_and_then_the_newest_ended_one() {
        let at = |id, state, since| {
            let text = format!("{id}{id}{id}{id}");
            NamedObject { since: Some(Time(since)), ..known(id, &text, "hello", state) }
        };
        let mut all = vec![at(1, "Running", 10), at(2, "Running", 30), at(3, "Running", 20), at(4, "Failed", 40)];
        assert_eq!(found("intent", "hello", &all), Ok(2));
        all.retain(|row| row.state == "Failed");
        all.push(at(5, "Failed", 50));
        assert_eq!(found("intent", "hello", &all), Ok(5));
    }
}
