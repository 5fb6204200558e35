//! Tokens with limited rights, for other people and programs. Only their hashes are stored.

pub(crate) mod sessions;

use std::{
    collections::VecDeque,
    io,
    path::{Path as FilePath, PathBuf},
    sync::Arc,
    time::Duration,
};

use axum::Extension;
use daemon_files::data_dir::{new_token, write_private_file};
use daemon_http::{
    body::{Json, Path},
    problem::Problem,
    secrets::same,
};
use kernel::{Digest, Span, Time};
use parking_lot::{Mutex, RwLock};
use rear_proto::user::UserName;
use serde::{Deserialize, Serialize};

use self::sessions::LoginCode;
use super::caller::Caller;
use crate::{
    State,
    answer::Answer,
    schema::{NewToken, Revoked, Scope, Token, TokenBody},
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
/// Time between two checks of the token of a call that lasts.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserName>,
    hash: Digest,
    created: Time,
    expires: Time,
    /// The name of the token that has created it, unless that was the one in `api.token`.
    #[serde(default)]
    creator: Option<String>,
    /// For the session or the key of a browser: the hash of the code in its link.
    #[serde(default)]
    code: Option<Digest>,
    /// For the key of a browser: the scope of its login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    login: Option<Scope>,
    /// Whether this run of the node has created it.
    #[serde(skip)]
    is_of_this_run: bool,
}

impl Tokens {
    /// Reads the tokens from a file. A missing or damaged one has none.
    ///
    /// # Errors
    /// If it can't be read.
    pub fn open(admin: String, file: PathBuf, clock: WallClock) -> io::Result<Self> {
        let stored = durable::SmallFile::new(&file).read_json()?.unwrap_or_default();
        Ok(Self { admin, file, clock, stored: RwLock::new(stored), codes: Mutex::default() })
    }

    /// Returns the names of the tokens in a file that haven't expired, except for browser logins.
    pub fn valid_names(file: &FilePath, now: Time) -> Vec<String> {
        let mut stored: Vec<StoredToken> = durable::SmallFile::new(file).json_or_default();
        stored.retain(|token| token.code.is_none() && token.expires > now);
        stored.into_iter().map(|token| token.name).collect()
    }

    /// Returns the rights of a token; `None` for one that is unknown or has expired.
    pub(crate) fn caller(&self, sent: &str) -> Option<Caller> {
        let hash = Digest::of(sent.as_bytes());
        let now = (self.clock)();
        if same(sent.as_bytes(), self.admin.as_bytes()) {
            return Some(Caller { name: None, scope: Scope::Admin, user: None, hash, member: None });
        }
        // The hash of a random token reveals nothing by the time that a comparison takes.
        let stored = self.stored.read();
        let token = stored.iter().find(|token| token.hash == hash && token.expires > now)?;
        Some(Caller { name: Some(token.name.clone()), scope: token.scope, user: token.user, hash, member: None })
    }

    /// Returns whether a token is still valid.
    pub(crate) fn is_valid(&self, caller: &Caller) -> bool {
        let now = (self.clock)();
        let stored = self.stored.read();
        caller.name.is_none() || stored.iter().any(|token| token.hash == caller.hash && token.expires > now)
    }

    /// Returns the user of each valid token that has one, except for browser logins.
    pub(crate) fn users(&self) -> Vec<UserName> {
        let now = (self.clock)();
        self.stored
            .read()
            .iter()
            .filter(|token| token.code.is_none() && token.expires > now)
            .filter_map(|token| token.user)
            .collect()
    }

    /// Returns a new token for the members of a group, and ends the one of the previous run.
    ///
    /// # Errors
    /// If it can't be stored.
    pub fn for_group(&self) -> Result<String, Problem> {
        const NAME: &str = "group";
        // There is none before the first run.
        let _ = self.revoke(NAME);
        let body = TokenBody { name: NAME.to_owned(), user: None, scope: Scope::Operate, ttl: Some(LONGEST_TTL) };
        self.create(body, None).map(|created| created.token)
    }

    /// Creates a token for a test.
    #[cfg(test)]
    pub(crate) fn issue(&self, scope: Scope) -> String {
        let created = self.create(TokenBody { name: scope.to_string(), user: None, scope, ttl: None }, None);
        created.map(|created| created.token).unwrap_or_default()
    }

    pub(crate) fn create(
        &self,
        TokenBody { name, user, scope, ttl }: TokenBody,
        creator: Option<String>,
    ) -> Result<NewToken, Problem> {
        if name.trim().is_empty() || name.chars().count() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(Problem::malformed(format!("a token needs a name of at most {MAX_NAME} characters")));
        }
        if user.is_some() && scope == Scope::Admin {
            return Err(Problem::malformed(
                "a user's token can't have the scope admin: use the scope operate, or create the token without a user",
            ));
        }
        let ttl = ttl.unwrap_or(DEFAULT_TTL);
        if ttl > LONGEST_TTL || ttl < SHORTEST_TTL {
            return Err(Problem::malformed(format!(
                "a token's lifetime must be between {SHORTEST_TTL} and {LONGEST_TTL}"
            )));
        }
        let secret = new_token();
        let created = (self.clock)();
        let expires = created + ttl;
        let hash = Digest::of(secret.as_bytes());
        let code = None;
        let login = None;
        let is_of_this_run = true;
        let new = StoredToken {
            name: name.clone(),
            scope,
            user,
            hash,
            created,
            expires,
            creator,
            code,
            login,
            is_of_this_run,
        };
        self.change(|tokens| {
            tokens.retain(|token| token.expires > created);
            if tokens.iter().any(|token| token.name == name) {
                return Err(Problem::malformed(format!(
                    "a token named '{name}' already exists: revoke it, or use another name"
                )));
            }
            if tokens.iter().filter(|token| token.code.is_none()).count() >= MAX_TOKENS {
                return Err(Problem::malformed(format!(
                    "the limit of {MAX_TOKENS} tokens has been reached: revoke one"
                )));
            }
            self.end_codes(&name);
            tokens.push(new);
            Ok(())
        })?;
        Ok(NewToken { name, scope, token: secret, expires_at: expires })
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

    /// Revokes a user's tokens and browser logins, and returns the names of the tokens.
    pub(crate) fn revoke_user(&self, user: UserName) -> Result<Vec<String>, Problem> {
        let mut names = Vec::new();
        self.change(|tokens| {
            let revoked = tokens.extract_if(.., |token| token.user == Some(user));
            names.extend(revoked.filter(|token| token.code.is_none()).map(|token| token.name));
            Ok(())
        })?;
        Ok(names)
    }

    /// Changes the tokens, first in the file.
    fn change(&self, change: impl FnOnce(&mut Vec<StoredToken>) -> Result<(), Problem>) -> Result<(), Problem> {
        let mut stored = self.stored.write();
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

pub(crate) async fn list(state: State) -> Answer<Vec<Token>> {
    let stored = state.0.tokens.stored.read().clone();
    let now = (state.0.tokens.clock)();
    let shown = stored.into_iter().map(|StoredToken { name, user, scope, created, expires, .. }| Token {
        name,
        user,
        scope,
        created_at: created,
        expires_at: expires,
        expires_in_s: now.until(expires).as_secs(),
    });
    Ok(axum::Json(shown.collect()))
}

pub(crate) async fn create(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<TokenBody>,
) -> Answer<NewToken> {
    if body.user.is_some()
        && let Some(user) = state.0.agent.read(|managers, _| managers.federation.rosters().node_user()).await?
    {
        return Err(Problem::malformed(format!(
            "you can't choose a token's user here, because this node was invited for one user and all its workloads \
             belong to {user}: create the token without a user"
        )));
    }
    state.0.tokens.create(body, caller.name).map(axum::Json)
}

pub(crate) async fn revoke(state: State, Path(name): Path<String>) -> Answer<Revoked> {
    let user = state.0.tokens.stored.read().iter().find(|token| token.name == name).and_then(|token| token.user);
    state.0.tokens.revoke(&name)?;
    let all = state.0.reader.intents().await?;
    let active = all.views().filter(|intent| user.is_some() && intent.user == user && !intent.phase.has_ended());
    Ok(axum::Json(Revoked { name, user, revoked: true, intents: active.map(|intent| intent.full_name()).collect() }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn tokens_work_until_they_expire_or_are_revoked_and_survive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let open = |now| {
            Tokens::open("admin".to_owned(), folder.path().join("tokens.json"), Arc::new(move || Time(now))).unwrap()
        };
        let tokens = open(0);
        let body =
            |name: &str| TokenBody { name: name.to_owned(), user: None, scope: Scope::Read, ttl: Some(Span::secs(60)) };
        let NewToken { token, .. } = tokens.create(body("wall"), None).unwrap();
        assert!(tokens.create(body("wall"), None).is_err());
        assert!(tokens.create(body(" "), None).is_err());
        assert!(!std::fs::read_to_string(folder.path().join("tokens.json")).unwrap().contains(&token));
        let scope = |tokens: &Tokens, sent: &str| tokens.caller(sent).map(|caller| caller.scope);
        assert_eq!(scope(&tokens, "admin"), Some(Scope::Admin));
        assert_eq!(scope(&open(59_999), &token), Some(Scope::Read));
        assert_eq!(scope(&open(60_000), &token), None);
        tokens.revoke("wall").unwrap();
        assert_eq!((scope(&tokens, &token), tokens.revoke("wall").is_err()), (None, true));
    }

    fn empty(folder: &FilePath) -> Tokens {
        Tokens::open("admin".to_owned(), folder.join("tokens.json"), Arc::new(Time::default)).unwrap()
    }

    #[tokio::test]
    async fn open_calls_end_with_their_token_even_if_a_new_one_has_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = empty(folder.path());
        let caller = tokens.caller(&tokens.issue(Scope::Operate)).unwrap();
        assert!(tokens.is_valid(&caller));
        tokens.revoke("operate").unwrap();
        let next = tokens.caller(&tokens.issue(Scope::Operate)).unwrap();
        assert_eq!((tokens.is_valid(&caller), tokens.is_valid(&next)), (false, true));
    }

    #[test]
    fn removing_a_user_revokes_only_that_users_tokens() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = empty(folder.path());
        for (name, user) in [("laptop", "ana"), ("desktop", "ben"), ("script", "ana")] {
            let body = TokenBody { name: name.to_owned(), user: user.parse().ok(), scope: Scope::Read, ttl: None };
            tokens.create(body, None).unwrap();
        }
        assert_eq!(tokens.revoke_user("ana".parse().unwrap()).unwrap(), ["laptop", "script"]);
        assert_eq!(empty(folder.path()).users(), ["ben".parse::<UserName>().unwrap()]);
    }

    #[test]
    fn a_token_over_the_limit_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = empty(folder.path());
        let create = |n: usize| {
            tokens.create(TokenBody { name: n.to_string(), user: None, scope: Scope::Read, ttl: None }, None)
        };
        assert!((0..MAX_TOKENS).all(|n| create(n).is_ok()));
        assert!(create(MAX_TOKENS).is_err_and(|problem| problem.to_string().contains("revoke one")));
    }
}
