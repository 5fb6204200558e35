//! The members of a pool become partners: a sponsor introduces them, and each asks the other with an ACCEPT without a secret.
//!
//! Both ask, since perhaps only one of them can be reached. A partner that the operator has suspended or removed stays so.

use std::collections::{BTreeMap, btree_map::Entry};

use kernel::{Backoff, DomainKey, FederationId, NodeId, Reach, Span, Time, planted::Mutation};
use rear_proto::{
    Extensions, Refusal, Request, Response,
    extensions::{Extended as _, accept, statement::POOL_MEMBERS},
    flavour::{Domain, Party},
    limits::MAX_EXTENSION,
    wire::codec,
};

use super::Manager;
use crate::{
    domain_trust::DomainTrust,
    governance::Membership,
    interconnect::local_name,
    manager::{peer::limit_addresses, requests::PendingRequest},
    messages::Context,
    timers::Timer,
    tokens::NO_SECRET,
};

/// The first pauses are short, because the other member may only be a moment late in learning of the admission.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(60) };
/// The head start of the smaller key, so that usually only one of the two asks.
const HEAD_START: Span = Span::secs(2);
/// The size of [`POOL_MEMBERS`], less the length of the list.
const MAX_BYTES: usize = 4 * MAX_EXTENSION - 8;
/// The supernodes of one member that are introduced. Connected ones come first.
const MAX_SUPERNODES: usize = 3;

/// Returns whether a domain introduces two members to each other: it has proposed the admission of one of them.
fn introduces(pool: &Membership, by: &DomainKey, both: [&DomainKey; 2]) -> bool {
    let [one, other] = both.map(|key| pool.members.get(key).filter(|_| key != by));
    both[0] != both[1] && one.zip(other).is_some_and(|(one, other)| one.sponsor == *by || other.sponsor == *by)
}

impl Manager {
    /// Adds the members that this domain introduces to a partner to the extensions of a statement.
    pub(crate) fn introduce_pool_members(&self, to: &DomainKey, extensions: &mut Extensions) {
        let Some(me) = self.own_domain() else { return };
        let is_introduced = |key: &DomainKey| self.own_pools().any(|(_, pool)| introduces(pool, &me, [to, key]));
        if !self.own_pools().any(|(_, pool)| pool.members.contains_key(to)) {
            return;
        }
        let mut members = Vec::new();
        for (key, partner) in self.partners.live().filter(|(key, _)| is_introduced(key)) {
            let mut supernodes = self.supernodes_of(key, partner);
            if supernodes.len() > MAX_SUPERNODES {
                supernodes.sort_by_key(|party| !self.peers.contains_key(&party.node));
            }
            members.extend(supernodes.into_iter().take(MAX_SUPERNODES).map(|party| (*key, party)));
        }
        let Some(room) = MAX_BYTES.checked_div(members.len()) else { return };
        for member in &mut members {
            member.1.addresses.sort_by_key(|address| std::cmp::Reverse(Reach::of_address(address)));
            while codec::size(member) > room && member.1.addresses.pop().is_some() {}
        }
        POOL_MEMBERS.write(extensions, &members);
    }

    /// Returns the supernodes of the members that sponsors have introduced, unless those are or were partners.
    pub(super) fn unmet_members(&self) -> BTreeMap<DomainKey, Vec<Party>> {
        let mut unmet = BTreeMap::<_, Vec<Party>>::new();
        let Some(me) = self.own_domain() else { return unmet };
        for (by, link) in self.interconnect().links() {
            for (key, party) in link.partner_statement().and_then(|it| it.get(POOL_MEMBERS)).unwrap_or_default() {
                let is_unmet = self.partners.get(&key).is_none() && party.node != self.me;
                if is_unmet && self.own_pools().any(|(_, pool)| introduces(pool, by, [&me, &key])) {
                    let supernodes = unmet.entry(key).or_default();
                    supernodes.push(Party { addresses: limit_addresses(party.addresses), ..party });
                    supernodes.truncate(2 * MAX_SUPERNODES);
                }
            }
        }
        unmet
    }

    /// Returns a pool of which a domain is a member, with the name that it has there. Of a domain's supernodes, only the one that
    /// manages the other members has the zones for the pool, so only that one may meet a new member.
    fn common_pool(&self, key: &DomainKey) -> Option<(FederationId, &Membership, &str)> {
        self.own_pools().find_map(|(id, pool)| {
            let is_mistaken = Mutation::ApproveFormer.is_active() && pool.former_members.contains_key(key);
            let name = pool.members.get(key).map(|it| it.domain.name.as_str()).or(is_mistaken.then_some("former"))?;
            pool.members.keys().any(|member| self.interconnect().link(member).is_some()).then_some((id, pool, name))
        })
    }

    /// Returns whether a domain is a member of one of this domain's pools.
    pub(crate) fn is_pool_member(&self, key: &DomainKey) -> bool {
        self.own_pools().any(|(_, pool)| pool.members.contains_key(key))
    }

    /// Makes a verified domain a partner if it is a member of a common pool, and has never been a partner.
    pub(crate) fn admit_pool_member(&mut self, cx: &mut Context<'_>, trust: DomainTrust) -> Result<(), Refusal> {
        let key = trust.domain().key;
        let is_new = self.partners.get(&key).is_none() && Some(key) != self.own_domain();
        let Some((pool, _, name)) = self.common_pool(&key).filter(|_| is_new) else { return Ok(()) };
        let name = local_name(name);
        self.free_name_for(cx, pool, &key, &name);
        let name = self.name_for_member(&Domain { key, name });
        self.add_partner(cx, key, name.clone(), trust)?;
        self.create_link(cx, key, &name, true);
        Ok(())
    }

    /// Returns a free local name for a member.
    fn name_for_member(&self, Domain { key, name }: &Domain) -> String {
        let planned = self.interconnect().link(key).map(|link| link.name().to_owned());
        let id: String = key.to_string().chars().take(12).collect();
        let mut names = planned.into_iter().chain([name.clone(), format!("{name}-{}", &id[..4])]);
        let is_free = |name: &String| self.check_name(name, Some(key)).is_ok() && self.awaited_heir(name).is_none();
        names.find(is_free).unwrap_or_else(|| format!("member-{id}"))
    }

    pub(super) fn plan_meetings(&mut self, now: Time) {
        let me = self.own_domain();
        for key in self.unmet_members().into_keys() {
            if let Entry::Vacant(failures) = self.pools.meetings.entry(key) {
                failures.insert(0);
                let pause = if me < Some(key) { Span::ZERO } else { HEAD_START };
                self.timers.set(Timer::Meet(key), now + pause);
            }
        }
    }

    /// Asks a member to become a partner, unless that has become unnecessary. Retries take turns among its supernodes.
    pub(crate) fn meet(&mut self, cx: &mut Context<'_>, key: DomainKey) {
        let failures = self.pools.meetings.get(&key).map_or(0, |failures| *failures as usize);
        let supernodes = self.unmet_members().remove(&key).unwrap_or_default();
        let to = supernodes.get(failures % supernodes.len().max(1)).cloned();
        let (Some(to), Some((id, pool, _)), Ok(mut accept)) =
            (to, self.common_pool(&key), self.accept_request(NO_SECRET))
        else {
            self.pools.meetings.remove(&key);
            return;
        };
        accept.set(accept::POOL, &(id, pool.name.clone()));
        // The operator of an earlier version approves the request by hand.
        accept.set(accept::MESSAGE, &format!("a member of pool {}", pool.name));
        let deadline = self.config.accept_deadline;
        self.send_request_within(cx, PendingRequest::Meet(key), to, Request::Accept(accept), deadline);
    }

    pub(crate) fn handle_meet_response(
        &mut self,
        cx: &mut Context<'_>,
        key: DomainKey,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        if let Ok(Response::Accepted(it)) = answer
            && let Some(trust) = self.verify_supernode(cx.now, &from, &key, &it.credentials, it.descriptor.as_ref())
            && self.admit_pool_member(cx, trust).is_ok()
            && self.partners.get_live(&key).is_some()
        {
            self.admit_partner_node(cx, from, &key, &it.credentials, it.addresses);
            self.pools.meetings.remove(&key);
            return;
        }
        let failures = self.pools.meetings.entry(key).or_default();
        self.timers.set_later(Timer::Meet(key), cx.now, cx.now + RETRY_BACKOFF.wait(*failures));
        *failures = failures.saturating_add(1);
    }
}
