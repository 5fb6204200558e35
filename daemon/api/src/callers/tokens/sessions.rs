//! How browsers log in and out. A link has a code, which gives a session; and a key, which gives later sessions.
//!
//! While the node is stopped, another program can take its port, and read the key from a browser that opens a bookmark. So a key
//! is only a token for reading, and gives the rights of its login only as long as the run that has created it lasts.

use std::collections::BTreeSet;

use axum::Extension;
use daemon_http::{body::Json, problem::Problem};
use kernel::{Digest, Span, Time};
use rear_proto::{Code, Refusal};

use super::{StoredToken, Tokens, remove};
use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    schema::{ExchangeBody, ResumeBody, Revoked, Scope, Session, SessionBody, SessionCode},
};

/// How long a session lasts: a working day.
const SESSION_TTL: Span = Span::secs(12 * 3600);
/// How long the key of a browser lasts: over a holiday.
const KEY_TTL: Span = Span::secs(30 * 86_400);
/// How long a code for a browser is valid, by default and at most.
const CODE_TTL: Span = Span::secs(60);
const LONGEST_CODE_TTL: Span = Span::secs(600);
/// The most sessions and keys that one token opens; the oldest ones give way.
const MAX_SESSIONS: usize = 16;
/// The most sessions and keys that stem from one token: enough for all its keys with all their sessions. A session can make a
/// link, too, so they would otherwise have no limit.
const MAX_LOGINS: usize = MAX_SESSIONS * (MAX_SESSIONS + 1);
/// The most codes that stem from one token; the oldest ones give way.
const MAX_CODES: usize = 64;

/// A single-use code that lets a browser log in.
pub(super) struct LoginCode {
    hash: Digest,
    opener: Caller,
    /// The token from which the opener stems.
    origin: Option<String>,
    expires: Time,
}

/// The two kinds of a browser's tokens.
#[derive(Clone, Copy)]
enum Kind {
    Session,
    Key,
}

impl Tokens {
    /// Creates a code with which a browser gets the rights of this caller.
    fn login_code(&self, opener: Caller, SessionBody { ttl }: SessionBody) -> SessionCode {
        let code = hex::encode(rand::random::<[u8; 16]>());
        let now = (self.clock)();
        let expires = now + ttl.unwrap_or(CODE_TTL).min(LONGEST_CODE_TTL);
        let origin = origin(&self.stored.read(), opener.name.as_ref());
        let mut codes = self.codes.lock();
        codes.retain(|code| code.expires > now);
        let own: Vec<_> = (0..codes.len()).filter(|at| codes[*at].origin == origin).collect();
        if own.len() >= MAX_CODES {
            codes.remove(own[0]);
        }
        codes.push_back(LoginCode { hash: Digest::of(code.as_bytes()), opener, origin, expires });
        SessionCode { code, expires_at: expires }
    }

    /// Ends the codes of an earlier token with this name.
    pub(super) fn end_codes(&self, name: &str) {
        let mut codes = self.codes.lock();
        codes.retain(|code| code.opener.name.as_deref() != Some(name));
    }

    /// Opens a session. Other users of the machine may see the code in the list of processes: if a second browser brings it, the
    /// login of the first one ends, with everything that it has created.
    fn exchange(&self, ExchangeBody { code, remember, key }: ExchangeBody) -> Result<Session, Problem> {
        let hash = Digest::of(code.as_bytes());
        let now = (self.clock)();
        let previous = key.as_deref().and_then(|key| self.key(key));
        if let Some(key) = key.filter(|_| previous.as_ref().is_some_and(|known| known.code == Some(hash))) {
            return self.resume(&key);
        }
        // This call needs no token, so an unknown code must cause no write.
        if let Some(used) = self.login_with(hash) {
            self.change(|tokens| {
                remove(tokens, &used, |_| true);
                Ok(())
            })?;
        }
        let mut codes = self.codes.lock();
        let at = codes.iter().position(|known| known.hash == hash && known.expires > now);
        let Some(LoginCode { opener, .. }) = at.and_then(|at| codes.remove(at)) else {
            let text = "this link has expired, or was already used: run `tombolo ui` again. In case the link was \
                 stolen, any browser that used it earlier has now been logged out";
            return Err(Refusal::new(Code::Closed, text).into());
        };
        drop(codes);
        let Caller { scope, user, .. } = opener;
        let (token, expires_at) = self.add(if remember { Kind::Key } else { Kind::Session }, opener, hash)?;
        if remember {
            // The browser forgets its previous key, so it could never end that one.
            if let Some(key) = previous {
                self.change(|tokens| {
                    remove(tokens, &key.name, |token| token.code.is_some());
                    Ok(())
                })?;
            }
            let session = self.resume(&token)?;
            return Ok(Session { key: Some(token), ..session });
        }
        Ok(Session { token, scope, user, expires_at, key: None, reduced: false })
    }

    /// Opens a session for the key of a browser.
    fn resume(&self, key: &str) -> Result<Session, Problem> {
        let Some(StoredToken { name, user, hash, code: Some(code), login: Some(login), is_of_this_run, .. }) =
            self.key(key)
        else {
            return Err(
                Refusal::new(Code::Closed, "this browser's login has ended: run `tombolo ui` to log in again").into()
            );
        };
        let scope = if is_of_this_run { login } else { Scope::Read };
        let (token, expires_at) =
            self.add(Kind::Session, Caller { name: Some(name), scope, user, hash, member: None }, code)?;
        Ok(Session { token, scope, user, expires_at, key: None, reduced: scope < login })
    }

    /// Returns the name of the first token that a code has opened. A key has the same code as its sessions, and comes before them.
    fn login_with(&self, code: Digest) -> Option<String> {
        let stored = self.stored.read();
        stored.iter().find(|token| token.code == Some(code)).map(|token| token.name.clone())
    }

    fn key(&self, sent: &str) -> Option<StoredToken> {
        let hash = Digest::of(sent.as_bytes());
        let now = (self.clock)();
        let stored = self.stored.read();
        stored.iter().find(|token| token.hash == hash && token.login.is_some() && token.expires > now).cloned()
    }

    /// Stores a new token of a browser, and returns it with its end, which is never after that of its creator.
    fn add(&self, kind: Kind, opener: Caller, code: Digest) -> Result<(String, Time), Problem> {
        let (prefix, ttl, scope, login) = match kind {
            Kind::Session => ("dashboard", SESSION_TTL, opener.scope, None),
            Kind::Key => ("browser", KEY_TTL, Scope::Read, Some(opener.scope)),
        };
        let Caller { name: creator, user, .. } = opener;
        let created = (self.clock)();
        let secret = hex::encode(rand::random::<[u8; 32]>());
        let name = format!("{prefix}-{}", hex::encode(rand::random::<[u8; 4]>()));
        let mut expires = created + ttl;
        self.change(|tokens| {
            tokens.retain(|token| token.expires > created);
            if let Some(creator) = &creator {
                let known = tokens.iter().find(|token| token.name == *creator);
                let text = "the token that created this link is no longer valid";
                expires = expires.min(known.ok_or_else(|| Refusal::new(Code::Closed, text))?.expires);
            }
            let siblings: Vec<_> =
                tokens.iter().filter(|token| token.code.is_some() && token.creator == creator).collect();
            if siblings.len() >= MAX_SESSIONS {
                let oldest = siblings[0].name.clone();
                remove(tokens, &oldest, |token| token.code.is_some());
            }
            let origin = origin(tokens, creator.as_ref());
            if origin != creator && logins_of(tokens, origin.as_ref()) >= MAX_LOGINS {
                let text = format!(
                    "this token has reached the limit of {MAX_LOGINS} browser sessions and saved \
                     logins: log some browsers out"
                );
                return Err(Refusal::new(Code::Overloaded, text).into());
            }
            let hash = Digest::of(secret.as_bytes());
            let code = Some(code);
            let is_of_this_run = true;
            tokens.push(StoredToken {
                name,
                scope,
                user,
                hash,
                created,
                expires,
                creator,
                code,
                login,
                is_of_this_run,
            });
            Ok(())
        })?;
        Ok((secret, expires))
    }

    /// Ends the login of a browser: its key, and the sessions of all its tabs. Returns the name of the ended token.
    fn log_out(&self, caller: &Caller) -> Result<String, Problem> {
        let stored = self.stored.read();
        let code = stored.iter().find(|token| Some(&token.name) == caller.name.as_ref()).and_then(|token| token.code);
        drop(stored);
        let first = code.and_then(|code| self.login_with(code));
        let text = "this token is not a browser session: use `tombolo token revoke` to revoke it";
        let name = first.ok_or_else(|| Refusal::new(Code::Closed, text))?;
        self.revoke(&name)?;
        Ok(name)
    }
}

/// Returns the name of the token from which a session or key stems, and of any other token its own; `None` for `api.token`.
fn origin(tokens: &[StoredToken], name: Option<&String>) -> Option<String> {
    // Each session and key comes after its creator.
    let logins = tokens.iter().rev().filter(|token| token.code.is_some());
    logins.fold(name, |name, token| if name == Some(&token.name) { token.creator.as_ref() } else { name }).cloned()
}

/// Returns the number of sessions and keys that stem from a token.
fn logins_of(tokens: &[StoredToken], origin: Option<&String>) -> usize {
    let mut family = BTreeSet::from([origin]);
    for token in tokens.iter().filter(|token| token.code.is_some()) {
        if family.contains(&token.creator.as_ref()) {
            family.insert(Some(&token.name));
        }
    }
    family.len() - 1
}

/// Creates a code for a browser.
pub(crate) async fn open(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<SessionBody>,
) -> Answer<SessionCode> {
    if caller.member.is_some() {
        // Such a login would outlast the membership.
        return Err(Problem::denied(
            "a member can't log in at its lab's node: run `tombolo ui` at the member".to_owned(),
        ));
    }
    Ok(axum::Json(state.0.tokens.login_code(caller, body)))
}

/// Logs a browser in.
pub(crate) async fn exchange(state: State, Json(body): Json<ExchangeBody>) -> Answer<Session> {
    state.0.tokens.exchange(body).map(axum::Json)
}

pub(crate) async fn resume(state: State, Json(body): Json<ResumeBody>) -> Answer<Session> {
    state.0.tokens.resume(&body.key).map(axum::Json)
}

pub(crate) async fn log_out(state: State, Extension(caller): Extension<Caller>) -> Answer<Revoked> {
    Ok(axum::Json(Revoked {
        name: state.0.tokens.log_out(&caller)?,
        user: caller.user,
        revoked: true,
        intents: Vec::new(),
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{
        path::Path,
        sync::{
            Arc,
            atomic::{AtomicU64, Ordering},
        },
    };

    use super::{super::MAX_TOKENS, *};
    use crate::schema::TokenBody;

    const DAY: u64 = 86_400_000;

    fn start(folder: &Path, now: &Arc<AtomicU64>) -> Tokens {
        let now = Arc::clone(now);
        let clock = Arc::new(move || Time(now.load(Ordering::Relaxed)));
        Tokens::open("admin".to_owned(), folder.join("tokens"), clock).unwrap()
    }

    impl Tokens {
        fn login_link(&self, token: &str) -> String {
            self.login_code(self.caller(token).unwrap(), SessionBody::default()).code
        }

        fn once(&self, code: &str) -> Result<Session, Problem> {
            self.exchange(ExchangeBody { code: code.to_owned(), remember: false, key: None })
        }

        fn click(&self, code: &str, key: Option<&String>) -> Result<Session, Problem> {
            self.exchange(ExchangeBody { code: code.to_owned(), remember: true, key: key.cloned() })
        }

        fn scope(&self, token: &str) -> Option<Scope> {
            self.caller(token).map(|caller| caller.scope)
        }
    }

    #[test]
    fn a_link_logs_one_browser_in_with_the_rights_of_its_token() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = Tokens::open("admin".to_owned(), folder.path().join("tokens"), Arc::new(|| Time(5))).unwrap();
        let limited = tokens.issue(Scope::Operate);
        let code = |token: &str| tokens.login_code(tokens.caller(token).unwrap(), SessionBody::default()).code;
        let scope = |token: &str| tokens.caller(token).map(|caller| caller.scope);
        let mine = tokens.once(&code(&limited)).unwrap();
        let admin = tokens.once(&code("admin")).unwrap();
        assert_eq!((scope(&mine.token), scope(&admin.token)), (Some(Scope::Operate), Some(Scope::Admin)));
        tokens.revoke("operate").unwrap();
        assert_eq!((scope(&mine.token), scope(&admin.token)), (None, Some(Scope::Admin)));

        let stolen = code("admin");
        let thief = tokens.once(&stolen).unwrap();
        let nested = tokens.once(&code(&thief.token)).unwrap();
        let creator = tokens.caller(&thief.token).unwrap().name;
        let body = TokenBody { name: "back door".to_owned(), user: None, scope: Scope::Admin, ttl: None };
        let made = tokens.create(body, creator).unwrap();
        assert!(tokens.once(&stolen).is_err());
        assert!(tokens.once("guess").is_err());
        assert_eq!([&thief.token, &nested.token, &made.token].map(|token| scope(token)), [None; 3]);

        let guest = tokens.issue(Scope::Read);
        let late = code(&tokens.issue(Scope::Operate));
        tokens.revoke("operate").unwrap();
        assert!(tokens.once(&late).is_err(), "a code ends with its token");
        for _ in 0..MAX_TOKENS {
            tokens.once(&code(&guest)).unwrap();
        }
        assert!(tokens.once(&code("admin")).is_ok(), "sessions of one token don't stop those of others");
    }

    #[test]
    fn a_link_expires_after_a_minute_and_its_session_after_a_working_day() {
        let folder = tempfile::tempdir().unwrap();
        let now = Arc::new(AtomicU64::new(0));
        let tokens = start(folder.path(), &now);
        let [in_time, too_late] = [tokens.login_link("admin"), tokens.login_link("admin")];
        now.store(59_999, Ordering::Relaxed);
        let session = tokens.once(&in_time).unwrap();
        now.store(60_000, Ordering::Relaxed);
        assert!(tokens.once(&too_late).is_err());

        now.store(59_998 + DAY / 2, Ordering::Relaxed);
        assert_eq!(tokens.scope(&session.token), Some(Scope::Admin));
        now.store(59_999 + DAY / 2, Ordering::Relaxed);
        assert_eq!(tokens.scope(&session.token), None);
    }

    #[test]
    fn session_names_its_user() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let user = "ana".parse().ok();
        let body = TokenBody { name: "laptop".to_owned(), user, scope: Scope::Operate, ttl: None };
        let token = tokens.create(body, None).unwrap().token;
        let first = tokens.click(&tokens.login_link(&token), None).unwrap();
        let later = tokens.resume(&first.key.unwrap()).unwrap();
        let single = tokens.once(&tokens.login_link(&token)).unwrap();
        assert_eq!([first.user, later.user, single.user], [user; 3]);
    }

    #[test]
    fn sessions_that_open_sessions_have_a_limit() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let guest = tokens.issue(Scope::Read);
        let last =
            (0..MAX_LOGINS).fold(guest.clone(), |token, _| tokens.once(&tokens.login_link(&token)).unwrap().token);
        assert!(
            tokens
                .once(&tokens.login_link(&last))
                .is_err_and(|error| error.to_string().contains("log some browsers out"))
        );
        assert_eq!(tokens.stored.read().len(), 1 + MAX_LOGINS);
        assert!(tokens.once(&tokens.login_link(&guest)).is_ok());
        assert!(tokens.click(&tokens.login_link("admin"), None).is_ok());
    }

    #[test]
    fn links_replace_only_those_of_the_same_token() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let guest = tokens.issue(Scope::Read);
        let session = tokens.once(&tokens.login_link(&guest)).unwrap().token;
        let admins = tokens.login_link("admin");
        let oldest = tokens.login_link(&guest);
        let later: Vec<_> = (0..MAX_CODES).map(|_| tokens.login_link(&session)).collect();
        assert_eq!(
            [&admins, &oldest, &later[0]].map(|login_link| tokens.once(login_link).is_ok()),
            [true, false, true]
        );
    }

    #[test]
    fn a_key_opens_sessions_for_a_month_and_only_reads_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let now = Arc::default();
        let tokens = start(folder.path(), &now);
        let first = tokens.click(&tokens.login_link("admin"), None).unwrap();
        let key = first.key.unwrap();
        assert_eq!((tokens.scope(&first.token), tokens.scope(&key)), (Some(Scope::Admin), Some(Scope::Read)));
        assert!(tokens.resume(&first.token).is_err(), "a session can't prolong itself");

        now.store(DAY, Ordering::Relaxed);
        let next = tokens.resume(&key).unwrap();
        assert_eq!((tokens.scope(&first.token), tokens.scope(&next.token)), (None, Some(Scope::Admin)));
        assert!(!next.reduced);

        let tokens = start(folder.path(), &now);
        let later = tokens.resume(&key).unwrap();
        assert_eq!((tokens.scope(&later.token), later.reduced), (Some(Scope::Read), true));
        now.store(30 * DAY, Ordering::Relaxed);
        assert!(tokens.resume(&key).is_err());
    }

    #[test]
    fn a_second_click_ends_a_login_only_if_it_comes_from_another_browser() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let login_link = tokens.login_link("admin");
        let other_login_link = tokens.login_link("admin");
        let first = tokens.click(&login_link, None).unwrap();
        let other = tokens.click(&other_login_link, None).unwrap();
        let second = tokens.click(&login_link, first.key.as_ref()).unwrap();
        assert_eq!([&first, &second].map(|session| tokens.scope(&session.token)), [Some(Scope::Admin); 2]);

        assert!(tokens.click(&login_link, other.key.as_ref()).is_err());
        assert_eq!(
            [&first, &second, &other].map(|session| tokens.scope(&session.token)),
            [None, None, Some(Scope::Admin)]
        );
        assert!(tokens.resume(&first.key.unwrap()).is_err());
    }

    #[test]
    fn a_new_link_ends_the_previous_key_of_its_browser() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let old = tokens.click(&tokens.login_link("admin"), None).unwrap();
        let new = tokens.click(&tokens.login_link("admin"), old.key.as_ref()).unwrap();
        assert!(tokens.resume(&old.key.unwrap()).is_err());
        assert!(tokens.scope(&old.token).is_none());

        let key = new.key.unwrap();
        tokens.log_out(&tokens.caller(&key).unwrap()).unwrap();
        assert!(tokens.stored.read().is_empty(), "a key can end itself");
    }

    #[test]
    fn a_link_of_a_revoked_token_does_not_work_for_a_new_one_with_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let bob = |scope| {
            tokens.create(TokenBody { name: "bob".to_owned(), user: None, scope, ttl: None }, None).unwrap().token
        };
        let login_link = tokens.login_link(&bob(Scope::Admin));
        tokens.revoke("bob").unwrap();
        bob(Scope::Read);
        assert!(tokens.click(&login_link, None).is_err());
    }

    #[test]
    fn logging_out_ends_the_key_and_all_tabs_of_one_browser() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = start(folder.path(), &Arc::default());
        let [first, other] = [(); 2].map(|()| tokens.click(&tokens.login_link("admin"), None).unwrap());
        let key = first.key.clone().unwrap();
        let tab = tokens.resume(&key).unwrap();
        tokens.log_out(&tokens.caller(&tab.token).unwrap()).unwrap();
        assert_eq!(
            [&first, &tab, &other].map(|session| tokens.scope(&session.token)),
            [None, None, Some(Scope::Admin)]
        );
        assert!(tokens.resume(&key).is_err());

        for token in ["admin".to_owned(), tokens.issue(Scope::Read)] {
            assert!(tokens.log_out(&tokens.caller(&token).unwrap()).is_err());
            assert!(tokens.scope(&token).is_some());
        }
    }
}
