//! Tokens with limited rights, for other people and programs. Only their hashes are stored.

use std::{
    collections::VecDeque,
    fs, io,
    path::{Path as FilePath, PathBuf},
    sync::{Arc, Mutex, PoisonError, RwLock},
};

use axum::{Extension, extract::State as Extract};
use daemon_files::data_dir::write_private_file;
use daemon_http::{
    body::{Json, Path},
    problem::Problem,
    secrets::same,
};
use kernel::{Digest, Span, Time};
use rear_proto::{Code, Refusal};
use serde::{Deserialize, Serialize};

use super::{
    State,
    answer::Answer,
    caller::Caller,
    schema::{ExchangeBody, NewToken, Revoked, Scope, Session, SessionBody, SessionCode, Token, TokenBody},
};

/// How long a token is valid if nobody says otherwise.
const DEFAULT_TTL: Span = Span::secs(90 * 86_400);
/// The longest time for which a token is valid.
const SHORTEST_TTL: Span = Span::secs(1);
const LONGEST_TTL: Span = Span::secs(3650 * 86_400);
/// The most tokens.
const MAX_TOKENS: usize = 256;
/// The most letters of a name.
const MAX_NAME: usize = 64;
/// How long a browser stays logged in.
const SESSION_TTL: Span = Span::secs(12 * 3600);
/// How long a code for a browser is valid, by default and at most.
const CODE_TTL: Span = Span::secs(60);
const LONGEST_CODE_TTL: Span = Span::secs(600);
/// The most sessions that one token opens; the oldest ones give way.
const MAX_SESSIONS: usize = 16;
/// The most codes; the oldest ones give way.
const MAX_CODES: usize = 64;

/// Returns the time, for the ends of tokens.
type WallClock = Arc<dyn Fn() -> Time + Send + Sync>;

/// The tokens of the API.
pub struct Tokens {
    /// The token in `api.token`, which may do everything.
    admin: String,
    file: PathBuf,
    clock: WallClock,
    stored: RwLock<Vec<StoredToken>>,
    codes: Mutex<VecDeque<LoginCode>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct StoredToken {
    name: String,
    scope: Scope,
    hash: Digest,
    created: Time,
    expires: Time,
    /// The name of the token that has created it, unless that was the one in `api.token`.
    #[serde(default)]
    creator: Option<String>,
    /// For the session of a browser: the hash of the code in its link.
    #[serde(default)]
    code: Option<Digest>,
}

/// A code with which a browser can log in once.
struct LoginCode {
    hash: Digest,
    opener: Caller,
    expires: Time,
}

impl Tokens {
    /// Reads the tokens from a file, which may not exist yet.
    ///
    /// # Errors
    /// If it can't be read.
    pub fn open(admin: String, file: PathBuf, clock: WallClock) -> io::Result<Self> {
        let stored = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => serde_json::from_slice(&bytes?)?,
        };
        Ok(Self { admin, file, clock, stored: RwLock::new(stored), codes: Mutex::default() })
    }

    /// Returns the rights of a token; `None` for one that is unknown or has expired.
    pub(super) fn caller(&self, sent: &str) -> Option<Caller> {
        if same(sent.as_bytes(), self.admin.as_bytes()) {
            return Some(Caller { name: None, scope: Scope::Admin });
        }
        // The hash of a random token reveals nothing by the time that a comparison takes.
        let (hash, now) = (Digest::of(sent.as_bytes()), (self.clock)());
        let stored = self.stored.read().unwrap_or_else(PoisonError::into_inner);
        let token = stored.iter().find(|token| token.hash == hash && token.expires > now)?;
        Some(Caller { name: Some(token.name.clone()), scope: token.scope })
    }

    /// Returns whether a token is still valid.
    pub(super) fn is_valid(&self, caller: &Caller) -> bool {
        let now = (self.clock)();
        let stored = self.stored.read().unwrap_or_else(PoisonError::into_inner);
        caller.name.as_ref().is_none_or(|name| stored.iter().any(|token| token.name == *name && token.expires > now))
    }

    /// Returns a new token for the members of a group, and ends the one of the previous run.
    ///
    /// # Errors
    /// If it can't be stored.
    pub fn for_group(&self) -> Result<String, Problem> {
        const NAME: &str = "group";
        // There is none before the first run.
        let _ = self.revoke(NAME);
        let body = TokenBody { name: NAME.to_owned(), scope: Scope::Operate, ttl: Some(LONGEST_TTL) };
        self.create(body, None).map(|created| created.token)
    }

    /// Creates a token for a test.
    #[cfg(test)]
    pub(super) fn issue(&self, scope: Scope) -> String {
        let created = self.create(TokenBody { name: scope.to_string(), scope, ttl: None }, None);
        created.map(|created| created.token).unwrap_or_default()
    }

    fn create(&self, TokenBody { name, scope, ttl }: TokenBody, creator: Option<String>) -> Result<NewToken, Problem> {
        if name.trim().is_empty() || name.chars().count() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(Problem::malformed(format!("a token needs a name of at most {MAX_NAME} letters")));
        }
        let ttl = ttl.unwrap_or(DEFAULT_TTL);
        if ttl > LONGEST_TTL || ttl < SHORTEST_TTL {
            return Err(Problem::malformed(format!("a token is valid for {SHORTEST_TTL} to {LONGEST_TTL}")));
        }
        let secret = hex::encode(rand::random::<[u8; 32]>());
        let created = (self.clock)();
        let expires = created + ttl;
        let hash = Digest::of(secret.as_bytes());
        let new = StoredToken { name: name.clone(), scope, hash, created, expires, creator, code: None };
        self.change(|tokens| {
            tokens.retain(|token| token.expires > created);
            if tokens.iter().any(|token| token.name == name) {
                return Err(Problem::malformed(format!("there is a token '{name}': revoke it, or use another name")));
            }
            if tokens.iter().filter(|token| token.code.is_none()).count() >= MAX_TOKENS {
                return Err(Problem::malformed(format!("there are {MAX_TOKENS} tokens: revoke one")));
            }
            tokens.push(new);
            Ok(())
        })?;
        Ok(NewToken { name, scope, token: secret, expires_at: expires })
    }

    /// Creates a code with which a browser gets the rights of this caller.
    fn login_code(&self, opener: Caller, SessionBody { ttl }: SessionBody) -> SessionCode {
        let code = hex::encode(rand::random::<[u8; 16]>());
        let expires = (self.clock)() + ttl.unwrap_or(CODE_TTL).min(LONGEST_CODE_TTL);
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        if codes.len() >= MAX_CODES {
            codes.pop_front();
        }
        codes.push_back(LoginCode { hash: Digest::of(code.as_bytes()), opener, expires });
        SessionCode { code, expires_at: expires }
    }

    /// Opens a session. Other users of the machine may see the code in the list of processes: if it comes twice, the first session ends, too,
    /// with everything that it has created.
    fn exchange(&self, code: &str) -> Result<Session, Problem> {
        let (hash, now) = (Digest::of(code.as_bytes()), (self.clock)());
        self.change(|tokens| {
            let used = tokens.iter().find(|token| token.code == Some(hash)).map(|session| session.name.clone());
            used.into_iter().for_each(|session| remove(tokens, &session, |_| true));
            Ok(())
        })?;
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        let at = codes.iter().position(|known| known.hash == hash && known.expires > now);
        let Some(LoginCode { opener, .. }) = at.and_then(|at| codes.remove(at)) else {
            let text = "this link has expired, or was used before, which ends that session: run `tombolo ui` again";
            return Err(Refusal::new(Code::Closed, text).into());
        };
        drop(codes);
        let Caller { name: creator, scope } = opener;
        let token = hex::encode(rand::random::<[u8; 32]>());
        let name = format!("dashboard-{}", &hex::encode(rand::random::<[u8; 4]>()));
        let mut expires = now + SESSION_TTL;
        self.change(|tokens| {
            tokens.retain(|token| token.expires > now);
            if let Some(creator) = &creator {
                let known = tokens.iter().find(|token| token.name == *creator);
                let text = "the token that has made this link is no longer valid";
                expires = expires.min(known.ok_or_else(|| Refusal::new(Code::Closed, text))?.expires);
            }
            let is_sibling = |token: &StoredToken| token.code.is_some() && token.creator == creator;
            if tokens.iter().filter(|token| is_sibling(token)).count() >= MAX_SESSIONS
                && let Some(oldest) = tokens.iter().position(is_sibling)
            {
                tokens.remove(oldest);
            }
            let hash_of_token = Digest::of(token.as_bytes());
            let creator = creator.clone();
            tokens.push(StoredToken {
                name,
                scope,
                hash: hash_of_token,
                created: now,
                expires,
                creator,
                code: Some(hash),
            });
            Ok(())
        })?;
        Ok(Session { token, scope, expires_at: expires })
    }

    fn revoke(&self, name: &str) -> Result<(), Problem> {
        self.change(|tokens| {
            if !tokens.iter().any(|token| token.name == name) {
                return Err(Problem::not_found(format!("there is no token '{name}'")));
            }
            // Its sessions end with it. Tokens for others, which were made with it, stay.
            remove(tokens, name, |token| token.code.is_some());
            Ok(())
        })
    }

    /// Changes the tokens, first in the file.
    fn change(&self, change: impl FnOnce(&mut Vec<StoredToken>) -> Result<(), Problem>) -> Result<(), Problem> {
        let mut stored = self.stored.write().unwrap_or_else(PoisonError::into_inner);
        let mut changed = stored.clone();
        change(&mut changed)?;
        write(&self.file, &changed)
            .map_err(|error| Problem::internal(format!("cannot store the tokens: {error:#}")))?;
        *stored = changed;
        Ok(())
    }
}

/// Removes a token, and those that were created with it, directly or not, if they are meant.
fn remove(tokens: &mut Vec<StoredToken>, name: &str, is_meant: fn(&StoredToken) -> bool) {
    let mut ended = vec![name.to_owned()];
    while let Some(name) = ended.pop() {
        tokens.retain(|token| {
            let is_child = token.creator.as_ref() == Some(&name) && is_meant(token);
            if is_child {
                ended.push(token.name.clone());
            }
            token.name != name
        });
    }
}

fn write(file: &FilePath, tokens: &[StoredToken]) -> anyhow::Result<()> {
    Ok(write_private_file(file, &serde_json::to_vec_pretty(tokens)?)?)
}

pub(super) async fn list(Extract(state): Extract<State>) -> Answer<Vec<Token>> {
    let stored = state.0.tokens.stored.read().unwrap_or_else(PoisonError::into_inner).clone();
    let now = (state.0.tokens.clock)();
    let shown = stored.into_iter().map(|StoredToken { name, scope, created, expires, .. }| Token {
        name,
        scope,
        created_at: created,
        expires_at: expires,
        expires_in_s: now.until(expires).as_secs(),
    });
    Ok(axum::Json(shown.collect()))
}

pub(super) async fn create(
    Extract(state): Extract<State>,
    Extension(caller): Extension<Caller>,
    Json(body): Json<TokenBody>,
) -> Answer<NewToken> {
    state.0.tokens.create(body, caller.name).map(axum::Json)
}

/// Creates a code for a browser.
pub(super) async fn open_session(
    Extract(state): Extract<State>,
    Extension(caller): Extension<Caller>,
    Json(body): Json<SessionBody>,
) -> Answer<SessionCode> {
    Ok(axum::Json(state.0.tokens.login_code(caller, body)))
}

/// Logs a browser in.
pub(super) async fn exchange(Extract(state): Extract<State>, Json(body): Json<ExchangeBody>) -> Answer<Session> {
    state.0.tokens.exchange(&body.code).map(axum::Json)
}

pub(super) async fn revoke(Extract(state): Extract<State>, Path(name): Path<String>) -> Answer<Revoked> {
    state.0.tokens.revoke(&name)?;
    Ok(axum::Json(Revoked { name, revoked: true }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_link_logs_one_browser_in_with_the_rights_of_its_token() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = Tokens::open("admin".to_owned(), folder.path().join("tokens"), Arc::new(|| Time(5))).unwrap();
        let limited = tokens.issue(Scope::Operate);
        let code = |token: &str| tokens.login_code(tokens.caller(token).unwrap(), SessionBody::default()).code;
        let scope = |token: &str| tokens.caller(token).map(|caller| caller.scope);
        let (mine, admin) = (tokens.exchange(&code(&limited)).unwrap(), tokens.exchange(&code("admin")).unwrap());
        assert_eq!((scope(&mine.token), scope(&admin.token)), (Some(Scope::Operate), Some(Scope::Admin)));
        tokens.revoke("operate").unwrap();
        assert_eq!((scope(&mine.token), scope(&admin.token)), (None, Some(Scope::Admin)));

        let stolen = code("admin");
        let thief = tokens.exchange(&stolen).unwrap();
        let nested = tokens.exchange(&code(&thief.token)).unwrap();
        let creator = tokens.caller(&thief.token).unwrap().name;
        let body = TokenBody { name: "back door".to_owned(), scope: Scope::Admin, ttl: None };
        let made = tokens.create(body, creator).unwrap();
        assert!(tokens.exchange(&stolen).is_err() && tokens.exchange("guess").is_err());
        assert_eq!([&thief.token, &nested.token, &made.token].map(|token| scope(token)), [None; 3]);

        let (guest, late) = (tokens.issue(Scope::Read), code(&tokens.issue(Scope::Operate)));
        tokens.revoke("operate").unwrap();
        assert!(tokens.exchange(&late).is_err(), "a code ends with its token");
        for _ in 0..MAX_TOKENS {
            tokens.exchange(&code(&guest)).unwrap();
        }
        assert!(tokens.exchange(&code("admin")).is_ok(), "sessions of one token don't stop those of others");
    }

    #[test]
    fn tokens_work_until_they_expire_or_are_revoked_and_survive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let open = |now| {
            Tokens::open("admin".to_owned(), folder.path().join("tokens.json"), Arc::new(move || Time(now))).unwrap()
        };
        let tokens = open(0);
        let body = |name: &str| TokenBody { name: name.to_owned(), scope: Scope::Read, ttl: Some(Span::secs(60)) };
        let NewToken { token, .. } = tokens.create(body("wall"), None).unwrap();
        assert!(tokens.create(body("wall"), None).is_err() && tokens.create(body(" "), None).is_err());
        assert!(!fs::read_to_string(folder.path().join("tokens.json")).unwrap().contains(&token));
        let scope = |tokens: &Tokens, sent: &str| tokens.caller(sent).map(|caller| caller.scope);
        assert_eq!(scope(&tokens, "admin"), Some(Scope::Admin));
        assert_eq!(scope(&open(59_999), &token), Some(Scope::Read));
        assert_eq!(scope(&open(60_000), &token), None);
        tokens.revoke("wall").unwrap();
        assert_eq!((scope(&tokens, &token), tokens.revoke("wall").is_err()), (None, true));
    }
}
