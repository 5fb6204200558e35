//! The life of items in two libraries.

use kernel::{Digest, DomainKey, Manager as _, NodeId, Span, Ticket, Time};
use rear_proto::{
    Code, Refusal, Row, Signed, Signer, Table,
    flavour::Domain,
    library::{Blob, Change, LibraryAnswer, Position, Target},
    membership::{Certificate, Credentials, IssuerList, Role},
};

use crate::{Command, Effect, Input, Manager, SubscriptionId};

const NOW: Time = Time(1_000_000);

/// The library of a domain with a single node, which has the domain's key.
struct Library {
    manager: Manager,
    credentials: Credentials,
    rows: Vec<Row>,
}

impl Library {
    fn new(seed: u8) -> Self {
        let signer = Signer::from_secret(&[seed; 32]);
        let node = signer.id();
        let key = DomainKey(signer.id().0);
        let domain = Domain { name: format!("domain-{seed}"), key };
        let expires = NOW + Span::secs(3600);
        let list = IssuerList { domain, issuers: vec![node], number: 1, expires };
        let certificate = Certificate {
            node,
            domain: key,
            role: Role::Supernode,
            issuer: node,
            issued: NOW,
            expires,
            temporary: None,
        };
        let credentials =
            Credentials { list: Signed::new(list, &signer), certificate: Signed::new(certificate, &signer) };
        let mut manager = Manager::new(signer, key);
        manager.start(NOW, 1);
        Self { manager, credentials, rows: Vec::new() }
    }

    fn key(&self) -> DomainKey {
        self.credentials.list.claimed().unwrap().domain.key
    }

    fn run(&mut self, command: Command) -> Result<Option<SubscriptionId>, Refusal> {
        let mut out = Vec::new();
        let credentials = Some(Box::new(self.credentials.clone()));
        self.manager.handle(NOW, Input::Command { ticket: Ticket(1), command, credentials }, &mut out);
        let mut response = None;
        for effect in out {
            match effect {
                Effect::Keep(row) => self.rows.push(row),
                Effect::Respond { result, .. } => response = Some(result),
                Effect::Changed { .. }
                | Effect::AskPartner(..)
                | Effect::FindNeighbours(_)
                | Effect::SendRequest { .. }
                | Effect::Reply { .. }
                | Effect::RemoveFolders(_) => {}
            }
        }
        response.unwrap()
    }

    /// Returns the subscriptions whose partners the manager asks at a time.
    fn asked(&mut self, at: Time) -> Vec<SubscriptionId> {
        let mut out = Vec::new();
        self.manager.wake(at, &mut out);
        out.iter().filter_map(|effect| if let Effect::AskPartner(id, _) = effect { Some(*id) } else { None }).collect()
    }

    fn subscribe(&mut self) -> SubscriptionId {
        let partner = DomainKey([9; 32]);
        let pattern = "*".to_owned();
        let every = Span::secs(3600);
        let criteria = Box::default();
        let subscribe = Command::Subscribe { partner, pattern, criteria, every, copies_files: true, keep: 2 };
        self.run(subscribe).unwrap().unwrap()
    }

    /// Stores and releases a revision of `heart`.
    fn release(&mut self, revision: &str) {
        self.store(revision).unwrap();
        let item = "heart".parse().unwrap();
        let revision = revision.parse().unwrap();
        let licence = "MIT".to_owned();
        let description = String::new();
        self.run(Command::Release { item, revision, licence, description }).unwrap();
    }

    fn store(&mut self, revision: &str) -> Result<Option<SubscriptionId>, Refusal> {
        let blobs = vec![Blob { digest: Digest::of(revision.as_bytes()), size: 7 }];
        self.run(Command::Store { item: "heart".parse().unwrap(), revision: revision.parse().unwrap(), blobs })
    }

    fn share(&mut self, partner: DomainKey, may_pass_on: bool) {
        self.run(Command::Share { item: "heart".parse().unwrap(), partner, may_pass_on }).unwrap();
    }

    /// Returns the changes for a partner, in words.
    fn changes(&self, partner: &DomainKey, after: Position) -> (Vec<String>, Position) {
        let LibraryAnswer::Changes { changes, next, .. } = self.manager.changes(partner, after, "*") else { panic!() };
        (changes.iter().map(words).collect(), next)
    }

    /// Restarts the node with the stored rows.
    fn restart(&mut self, run: u32) {
        let mut manager = Manager::new(Signer::from_secret(&[1; 32]), self.key());
        // Of each key, the latest row counts.
        let latest: std::collections::BTreeMap<_, _> = self.rows.iter().map(|row| (&row.key, &row.value)).collect();
        for (key, value) in latest.into_iter().filter_map(|(key, value)| Some((key, value.as_ref()?))) {
            manager.restore(Table::Library, key, value).unwrap();
        }
        manager.start(NOW, run);
        self.manager = manager;
    }
}

fn words(change: &Change) -> String {
    match change {
        Change::Released { item, release, .. } => format!("{item}:{} released", release.claimed().unwrap().revision),
        Change::Withdrawn { item, revision, reason } => format!("{item}:{revision} withdrawn: {reason}"),
        Change::Gone { item, revision: Some(revision) } => format!("{item}:{revision} gone"),
        Change::Gone { item, revision: None } => format!("{item} gone"),
    }
}

#[test]
fn partner_sees_released_revisions_of_shared_items_only() {
    let mut alpha = Library::new(1);
    let beta = Library::new(2);
    let gamma = Library::new(3);
    alpha.release("1");
    alpha.store("2").unwrap();
    assert_eq!(alpha.changes(&beta.key(), Position::default()).0, [""; 0]);
    alpha.share(beta.key(), false);
    let (changes, position) = alpha.changes(&beta.key(), Position::default());
    assert_eq!(changes, ["heart:1 released"]);
    alpha.release("3");
    let item = "heart".parse().unwrap();
    let revision = "1".parse().unwrap();
    alpha.run(Command::Withdraw { item, revision, reason: "it is wrong".to_owned() }).unwrap();
    let (changes, position) = alpha.changes(&beta.key(), position);
    assert_eq!(changes, ["heart:3 released", "heart:1 withdrawn: it is wrong"]);
    let digest = Digest::of(b"3");
    let heart = "heart".parse().unwrap();
    assert_eq!(alpha.manager.shared_blob(&beta.key(), &heart, &digest), Some(7));
    assert_eq!(alpha.manager.shared_blob(&beta.key(), &heart, &Digest::of(b"2")), None, "a draft");
    assert_eq!(alpha.manager.shared_blob(&gamma.key(), &heart, &digest), None, "a stranger who knows the digest");
    assert_eq!(alpha.changes(&gamma.key(), Position::default()).0, [""; 0]);
    alpha.run(Command::Unshare { item: heart.clone(), partner: beta.key() }).unwrap();
    assert_eq!(alpha.changes(&beta.key(), position).0, ["heart gone"]);
    assert_eq!(alpha.manager.shared_blob(&beta.key(), &heart, &digest), None);
}

#[test]
fn library_survives_a_restart() {
    let mut alpha = Library::new(1);
    let beta = Library::new(2);
    alpha.release("1");
    alpha.share(beta.key(), false);
    let (_, position) = alpha.changes(&beta.key(), Position::default());
    alpha.restart(1);
    assert_eq!(alpha.changes(&beta.key(), position).0, [""; 0]);
    alpha.restart(2);
    assert_eq!(
        alpha.changes(&beta.key(), position).0,
        ["heart:1 released"],
        "another run starts from the first change"
    );
    assert_eq!(alpha.store("1").unwrap_err().code(), Code::Closed);
}

#[test]
fn removed_draft_leaves_no_trace_and_a_removed_release_keeps_its_name() {
    let mut alpha = Library::new(1);
    let beta = Library::new(2);
    alpha.release("1");
    alpha.store("2").unwrap();
    alpha.share(beta.key(), false);
    let remove = |revision: &str| {
        let item = "heart".parse().unwrap();
        let revision = revision.parse().unwrap();
        Command::Remove { item, revision }
    };
    alpha.run(remove("2")).unwrap();
    assert_eq!(alpha.changes(&beta.key(), Position::default()).0, ["heart:1 released"]);
    alpha.store("2").unwrap();
    alpha.run(remove("1")).unwrap();
    assert_eq!(alpha.changes(&beta.key(), Position::default()).0, ["heart:1 gone"]);
    assert_eq!(alpha.store("1").unwrap_err().code(), Code::Closed);
}

#[test]
fn subscriber_gets_copies_with_their_origin() {
    let mut alpha = Library::new(1);
    let mut beta = Library::new(2);
    let gamma = Library::new(3);
    ["1", "2", "3"].into_iter().for_each(|revision| alpha.release(revision));
    alpha.share(beta.key(), false);
    let partner = alpha.key();
    let pattern = "he*".to_owned();
    let criteria = Box::default();
    let every = Span::secs(3600);
    let subscribe = Command::Subscribe { partner, pattern, criteria, every, copies_files: true, keep: 2 };
    let subscription = beta.run(subscribe).unwrap().unwrap();
    let LibraryAnswer::Changes { changes, next, .. } = alpha.manager.changes(&beta.key(), Position::default(), "he*")
    else {
        panic!()
    };
    let learn = Command::Learn { subscription, name: "alpha".to_owned(), changes, next };
    beta.run(learn.clone()).unwrap();
    let copies = |beta: &Library| {
        let item = beta.manager.item(&"alpha/heart".parse().unwrap()).unwrap();
        item.revisions
            .iter()
            .filter(|(_, revision)| revision.exists())
            .map(|(name, _)| name.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(copies(&beta).len(), 2, "only so many copies are kept");
    let due = |beta: &Library| beta.manager.subscriptions().next().unwrap().1.due();
    assert_eq!(due(&beta), NOW + Span::secs(3600));
    beta.run(Command::Finish { subscription, failure: Some("no answer".to_owned()) }).unwrap();
    assert_eq!(due(&beta), NOW + Span::secs(60), "a failure is repeated sooner");
    let share = Command::Share { item: "alpha/heart".parse().unwrap(), partner: gamma.key(), may_pass_on: false };
    assert_eq!(beta.run(share).unwrap_err().code(), Code::NotShared, "alpha doesn't let beta pass it on");
    // A release that another node has signed.
    let Command::Learn { mut changes, .. } = learn else { panic!() };
    let Change::Released { release, .. } = &mut changes[0] else { panic!() };
    let mut forged = release.claimed().unwrap().clone();
    forged.by = NodeId([9; 32]);
    *release = Signed::new(forged, &Signer::from_secret(&[2; 32]));
    let forged = Command::Learn { subscription, name: "alpha".to_owned(), changes, next };
    assert_eq!(beta.run(forged).unwrap_err().code(), Code::Malformed);
}

#[test]
fn copies_from_a_registry_follow_its_tags_until_they_are_released_or_removed() {
    let mut beta = Library::new(2);
    let gamma = Library::new(3);
    let partner = gamma.key();
    let pattern = "*".to_owned();
    let criteria = Box::default();
    let every = Span::secs(3600);
    let subscribe = Command::Subscribe { partner, pattern, criteria, every, copies_files: true, keep: 2 };
    let subscription = beta.run(subscribe).unwrap().unwrap();
    let find = |revisions: &[(&str, &str)]| {
        let blobs = |content: &str| vec![Blob { digest: Digest::of(content.as_bytes()), size: 7 }];
        let revisions = revisions.iter().map(|(name, content)| (name.parse().unwrap(), blobs(content))).collect();
        let items = [("app".parse().unwrap(), revisions)].into();
        Command::Find { subscription, name: "gamma".to_owned(), items }
    };
    let copies = |beta: &Library| {
        let item = beta.manager.item(&"gamma/app".parse().unwrap()).unwrap();
        let copies = item.revisions.iter().filter(|(_, revision)| revision.exists());
        copies.map(|(name, revision)| (name.to_string(), revision.manifest().unwrap())).collect::<Vec<_>>()
    };
    let are = |expected: &[(&str, &str)]| {
        expected.iter().map(|(name, content)| ((*name).to_owned(), Digest::of(content.as_bytes()))).collect::<Vec<_>>()
    };
    beta.run(find(&[("1", "a"), ("latest", "a")])).unwrap();
    beta.run(find(&[("2", "b"), ("latest", "b")])).unwrap();
    assert_eq!(copies(&beta), are(&[("2", "b"), ("latest", "b")]), "only so many copies are kept");
    let share =
        Command::Share { item: "gamma/app".parse().unwrap(), partner: Library::new(1).key(), may_pass_on: false };
    assert_eq!(beta.run(share).unwrap_err().code(), Code::NotShared, "gamma has not permitted it");

    let item = || "gamma/app".parse().unwrap();
    let revision = |name: &str| name.parse().unwrap();
    let licence = "MIT".to_owned();
    let description = String::new();
    beta.run(Command::Release { item: item(), revision: revision("2"), licence, description }).unwrap();
    beta.run(Command::Remove { item: item(), revision: revision("latest") }).unwrap();
    beta.run(find(&[("2", "c"), ("latest", "c")])).unwrap();
    assert_eq!(copies(&beta), are(&[("2", "b")]));
}

#[test]
fn pattern_selects_names() {
    for (pattern, name, selects) in [
        ("*", "team/app", true),
        ("team/*", "team/app", true),
        ("team/*", "other/app", false),
        ("*app", "team/app", true),
        ("heart", "heart2", false),
        ("h*r*", "heart", true),
        ("h*x*", "heart", false),
    ] {
        assert_eq!(crate::selects(pattern, name), selects, "{pattern} {name}");
    }
    // A partner chooses the pattern, so this must end.
    assert!(!crate::selects(&format!("{}x", "*a".repeat(60)), &"a".repeat(120)));
}

#[test]
fn signatures_follow_the_revision_that_they_belong_to() {
    let mut library = Library::new(1);
    let partner = DomainKey([2; 32]);
    library.release("1");
    library.share(partner, true);
    let signature = |subject: &str, ending: &str| format!("sha256-{}{ending}", Digest::of(subject.as_bytes()));
    for revision in [signature("1", ""), signature("1", ".sig"), signature("2", "")] {
        library.store(&revision).unwrap();
    }
    let readable = |library: &Library| {
        let item = library.manager.item(&"heart".parse().unwrap()).unwrap();
        item.readable().map(|(name, _)| name.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(readable(&library), ["1".to_owned(), signature("1", ""), signature("1", ".sig")]);
    let blob = |library: &Library, subject: &str| {
        let digest = Digest::of(signature(subject, "").as_bytes());
        library.manager.shared_blob(&partner, &"heart".parse().unwrap(), &digest)
    };
    assert_eq!((blob(&library, "1"), blob(&library, "2")), (Some(7), None));
    // They end with it, too.
    library.run(Command::Remove { item: "heart".parse().unwrap(), revision: "1".parse().unwrap() }).unwrap();
    assert_eq!(readable(&library), [""; 0]);
    let left = library.manager.item(&"heart".parse().unwrap()).unwrap();
    assert_eq!(
        left.revisions.values().filter(|revision| revision.exists()).count(),
        1,
        "that of the other revision stays"
    );
}

#[test]
fn revisions_that_are_attached_to_themselves_or_each_other_can_be_removed() {
    let mut library = Library::new(1);
    let item = || "heart".parse().unwrap();
    let [one, other] = ["1", "2"].map(|content| Digest::of(content.as_bytes()));
    let name = |digest: Digest| format!("sha256-{digest}").parse().unwrap();
    for (revision, digest) in [(name(one), one), (name(one), other), (name(other), one)] {
        let blobs = vec![Blob { digest, size: 1 }];
        library.run(Command::Store { item: item(), revision, blobs }).unwrap();
        if digest == one {
            library.run(Command::Remove { item: item(), revision: name(one) }).unwrap();
        }
    }
    assert!(library.manager.item(&item()).is_none_or(|item| item.revisions.is_empty()));
}

#[test]
fn a_subscription_asks_at_once_and_then_at_its_interval_or_sooner_after_a_failure() {
    let mut library = Library::new(1);
    let subscription = library.subscribe();
    assert_eq!(library.asked(NOW), [subscription]);
    assert_eq!(library.manager.next_wake(), None, "one request at a time");
    library.run(Command::Finish { subscription, failure: Some("no answer".to_owned()) }).unwrap();
    assert_eq!(library.asked(NOW + Span::secs(59)), []);
    assert_eq!(library.asked(NOW + Span::secs(60)), [subscription]);
    library.run(Command::Find { subscription, name: "alpha".to_owned(), items: Default::default() }).unwrap();
    library.run(Command::Finish { subscription, failure: None }).unwrap();
    assert_eq!(library.manager.next_wake().unwrap().0, NOW + Span::secs(3600));
}

#[test]
fn subscribing_twice_makes_one_subscription() {
    let mut library = Library::new(1);
    let subscription = library.subscribe();
    assert_eq!(library.asked(NOW), [subscription]);
    library.run(Command::Finish { subscription, failure: Some("no answer".to_owned()) }).unwrap();
    assert_eq!(library.subscribe(), subscription);
    assert_eq!(library.manager.subscriptions().count(), 1);
}

#[test]
fn an_order_to_ask_during_a_request_causes_another_one() {
    let mut library = Library::new(1);
    let subscription = library.subscribe();
    assert_eq!(library.asked(NOW), [subscription]);
    library.run(Command::Ask(subscription)).unwrap();
    assert_eq!(library.asked(NOW), []);
    library.run(Command::Find { subscription, name: "alpha".to_owned(), items: Default::default() }).unwrap();
    library.run(Command::Finish { subscription, failure: None }).unwrap();
    assert_eq!(library.asked(NOW), [subscription]);
}

#[test]
fn a_new_subscription_gets_no_answer_for_an_ended_one() {
    let mut library = Library::new(1);
    let ended = library.subscribe();
    assert_eq!(library.asked(NOW), [ended]);
    library.run(Command::Unsubscribe(ended)).unwrap();
    let new = library.subscribe();
    assert_eq!(library.asked(NOW), [new]);
    let late = Command::Finish { subscription: ended, failure: Some("no answer".to_owned()) };
    assert_eq!(library.run(late).unwrap_err().code(), Code::NotFound);
}

#[test]
fn main_is_the_newest_release_and_a_draft_only_without_any_release() {
    let mut library = Library::new(1);
    let find = |library: &Library, name: &str| {
        let item = library.manager.item(&"heart".parse().unwrap()).unwrap();
        item.find(&Target::Revision(name.parse().unwrap())).map(|(name, _)| name.to_string())
    };
    let withdraw = |library: &mut Library, revision: &str| {
        let item = "heart".parse().unwrap();
        let revision = revision.parse().unwrap();
        library.run(Command::Withdraw { item, revision, reason: String::new() }).unwrap();
    };
    library.store("b").unwrap();
    library.store("a").unwrap();
    assert_eq!(find(&library, "main").unwrap(), "a");
    library.release("1");
    library.release("2");
    library.store("3").unwrap();
    assert_eq!(find(&library, "main").unwrap(), "2");
    withdraw(&mut library, "2");
    assert_eq!(find(&library, "main").unwrap(), "1");
    withdraw(&mut library, "1");
    assert_eq!(find(&library, "main").unwrap(), "1", "callers refuse it with its reason");
    library.store("main").unwrap();
    assert_eq!(find(&library, "main").unwrap(), "main");
    let digest = Digest::of(b"3").to_string();
    assert_eq!((find(&library, &digest[..40]).as_deref(), find(&library, &digest[..39])), (Some("3"), None));
}

#[test]
fn nothing_stays_of_an_item_that_had_only_a_draft() {
    let mut alpha = Library::new(1);
    alpha.store("1").unwrap();
    alpha.run(Command::Remove { item: "heart".parse().unwrap(), revision: "1".parse().unwrap() }).unwrap();
    assert_eq!(alpha.manager.item(&"heart".parse().unwrap()), None);
}
