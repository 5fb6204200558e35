//! Answers the requests of TES 1.1.

use std::sync::Arc;

use axum::{
    Json,
    body::to_bytes,
    extract::{Request, State as Shared},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use kernel::Digest;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::{
    endpoint::{BASE_PATH, Endpoint},
    request,
    runner::Runner,
    store::{Entry, MAX_ACTIVE},
    task::{GPU_PARAMETER, State, remove_nulls},
};

/// The most bytes of a task. It has room for a step that gathers 10,000 files.
const MAX_BODY: usize = 8 << 20;
/// The specification's default, and its limit.
const PAGE_SIZE: usize = 256;
const MAX_PAGE_SIZE: usize = 2047;

pub(crate) struct Service {
    pub(crate) endpoint: Endpoint,
    pub(crate) runner: Arc<Runner>,
}

/// The status and the message of an error.
struct Problem(StatusCode, String);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum View {
    #[default]
    Minimal,
    Basic,
    Full,
}

/// The parameters of a request.
#[derive(Default)]
struct Query {
    view: View,
    name_prefix: String,
    state: Option<State>,
    tag_keys: Vec<String>,
    tag_values: Vec<String>,
    page_size: Option<usize>,
    /// The number of the last task on the previous page.
    page_token: Option<u64>,
}

/// Answers any request.
pub(crate) async fn handle(Shared(service): Shared<Arc<Service>>, request: Request) -> Response {
    match service.answer(request).await {
        Ok(mut body) => {
            remove_nulls(&mut body);
            Json(body).into_response()
        }
        Err(Problem(status, message)) => {
            let mut response = (status, Json(json!({"status_code": status.as_u16(), "msg": message}))).into_response();
            if status == StatusCode::UNAUTHORIZED {
                response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            }
            response
        }
    }
}

impl Service {
    async fn answer(&self, request: Request) -> Result<Value, Problem> {
        let (head, body) = request.into_parts();
        // Comparing digests takes a time that says nothing about the token.
        let expected = Digest::of(self.endpoint.token.as_bytes());
        if token_in(&head.headers).is_none_or(|token| Digest::of(token.as_bytes()) != expected) {
            let message = "the token is missing or wrong: use the settings from `tombolo tes config`";
            return Err(Problem(StatusCode::UNAUTHORIZED, message.to_owned()));
        }
        let query = Query::parse(head.uri.query().unwrap_or_default())?;
        let path = head.uri.path().strip_prefix(BASE_PATH).unwrap_or_default();
        let names: Vec<_> = path.trim_end_matches('/').split('/').collect();
        match (head.method, &*names) {
            (Method::GET, ["", "v1", "service-info"]) => Ok(self.info()),
            (Method::GET, ["", "v1", "tasks"]) => block_in_place(|| self.list(&query)),
            (Method::GET, ["", "v1", "tasks", id]) => block_in_place(|| show(&*self.find(id)?, query.view)),
            (Method::POST, ["", "v1", "tasks"]) => {
                let too_large = format!("a task can have {} MiB: pass large contents as files", MAX_BODY >> 20);
                let body = to_bytes(body, MAX_BODY).await;
                let body = body.map_err(|_| Problem(StatusCode::PAYLOAD_TOO_LARGE, too_large))?;
                block_in_place(|| self.create(&body))
            }
            (Method::POST, ["", "v1", "tasks", action]) if action.ends_with(":cancel") => {
                let entry = self.find(action.trim_suffix(":cancel"))?;
                block_in_place(|| entry.advance(State::Canceling))?;
                Ok(json!({}))
            }
            (method, ["", "v1", "service-info" | "tasks"] | ["", "v1", "tasks", _]) => {
                Err(Problem(StatusCode::METHOD_NOT_ALLOWED, format!("TES has no {method} for this path")))
            }
            _ => Err(Problem(StatusCode::NOT_FOUND, format!("there is no such path: use {BASE_PATH}/v1/tasks"))),
        }
    }

    fn info(&self) -> Value {
        json!({
            "id": "tombolo",
            "name": "Tombolo",
            "type": {"group": "org.ga4gh", "artifact": "tes", "version": "1.1.0"},
            "organization": {"name": "The user of this machine", "url": self.endpoint.url()},
            "version": env!("CARGO_PKG_VERSION"),
            "storage": self.runner.settings.folders.urls(),
            "tesResources_backend_parameters": [GPU_PARAMETER],
        })
    }

    fn create(&self, body: &[u8]) -> Result<Value, Problem> {
        let task = request::parse(body).map_err(|error| Problem(StatusCode::BAD_REQUEST, format!("{error:#}")))?;
        let Some(entry) = self.runner.store.add(task)? else {
            let message = format!("{MAX_ACTIVE} tasks haven't ended yet: make the engine submit fewer at once");
            return Err(Problem(StatusCode::TOO_MANY_REQUESTS, message));
        };
        let created = json!({"id": entry.id});
        self.runner.start(entry);
        Ok(created)
    }

    fn list(&self, query: &Query) -> Result<Value, Problem> {
        let size = query.page_size.unwrap_or(PAGE_SIZE);
        let before = query.page_token.unwrap_or(u64::MAX);
        let mut entries = self.runner.store.list(before, size + 1, |entry| query.selects(entry));
        let has_more = entries.len() > size;
        entries.truncate(size);
        let next = entries.last().filter(|_| has_more).map(|last| last.number.to_string());
        let tasks = entries.iter().map(|entry| show(entry, query.view)).collect::<Result<Vec<_>, _>>()?;
        Ok(json!({"tasks": tasks, "next_page_token": next}))
    }

    fn find(&self, id: &str) -> Result<Arc<Entry>, Problem> {
        self.runner.store.find(id).ok_or_else(|| Problem(StatusCode::NOT_FOUND, format!("there is no task {id}")))
    }
}

impl Query {
    fn parse(text: &str) -> Result<Self, Problem> {
        let mut query = Self::default();
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            let invalid = |remedy: &str| Problem(StatusCode::BAD_REQUEST, format!("invalid {name}: use {remedy}"));
            match &*name {
                "tag_key" => query.tag_keys.push(value.into_owned()),
                "tag_value" => query.tag_values.push(value.into_owned()),
                _ if value.is_empty() => {}
                "name_prefix" => query.name_prefix = value.into_owned(),
                "view" => query.view = named(&value).ok_or_else(|| invalid("MINIMAL, BASIC or FULL"))?,
                "state" => query.state = Some(named(&value).ok_or_else(|| invalid("a state such as RUNNING"))?),
                "page_size" => {
                    let size = value.parse().ok().filter(|size| (1..=MAX_PAGE_SIZE).contains(size));
                    query.page_size = Some(size.ok_or_else(|| invalid(&format!("1 to {MAX_PAGE_SIZE}")))?);
                }
                "page_token" => query.page_token = Some(value.parse().map_err(|_| invalid("a next_page_token"))?),
                _ => {}
            }
        }
        Ok(query)
    }

    fn selects(&self, entry: &Entry) -> bool {
        let has_tags = self.tag_keys.iter().enumerate().all(|(index, key)| {
            let wanted = self.tag_values.get(index).filter(|value| !value.is_empty());
            entry.tags.get(key).is_some_and(|value| wanted.is_none_or(|wanted| value == wanted))
        });
        has_tags && entry.name.starts_with(&self.name_prefix) && self.state.is_none_or(|state| state == entry.state())
    }
}

impl From<anyhow::Error> for Problem {
    fn from(error: anyhow::Error) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}"))
    }
}

fn show(entry: &Entry, view: View) -> Result<Value, Problem> {
    // The file is written first, so it has the logs for this state.
    let state = entry.state();
    if view == View::Minimal {
        return Ok(json!({"id": entry.id, "state": state}));
    }
    let mut task = entry.read()?.task;
    task.state = state;
    if view == View::Basic {
        task.make_basic();
    }
    Ok(json!(task))
}

/// Returns the value of an enum that has this name.
fn named<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(json!(name)).ok()
}

/// Returns the bearer token, or the password of any user.
fn token_in(headers: &HeaderMap) -> Option<String> {
    let (scheme, value) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("Basic") {
        let login = String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok()?;
        return Some(login.split_once(':')?.1.to_owned());
    }
    scheme.eq_ignore_ascii_case("Bearer").then(|| value.to_owned())
}
