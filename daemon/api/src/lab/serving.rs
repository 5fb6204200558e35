//! Serves this node's API to the members that it has invited for a user.

use std::{convert::Infallible, time::Duration};

use axum::{Router, http::Request, response::IntoResponse as _};
use daemon_http::problem::Problem;
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use kernel::NodeId;
use rear_proto::user::UserName;
use transport::Tunnel;

use super::calling::SCOPE_HEADER;
use crate::{State, callers::caller::Caller, schema::Scope};

/// How long a stream may stay open without a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

const TURNED_OFF: &str =
    "your lab's node accepts no new jobs: ask its operator to set `accept-jobs = true` under `[lab]`";
const NOT_INVITED: &str = "your lab's node only manages the jobs of current members that it has invited for a \
                           user: ask its operator for an invitation from `tombolo domain invite --user NAME`";

/// Serves the streams that other nodes open for the API, until the task is aborted.
pub(crate) async fn serve(state: State, router: Router) {
    let Some(mut streams) = state.0.surroundings.as_ref().map(|around| around.net.api_streams()) else { return };
    while let Some((node, stream)) = streams.recv().await {
        let serving = serve_stream(state.clone(), router.clone(), node, stream);
        tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(serving));
    }
}

/// Refuses a member's submission if this node accepts no new jobs.
pub(crate) fn check_acceptance(state: &State) -> Result<(), Problem> {
    if state.is_from_member() && !state.0.lab.accept_jobs {
        return Err(Problem::lab_refuses(TURNED_OFF.to_owned()));
    }
    Ok(())
}

/// A user must still be able to fetch and delete the jobs that this node has accepted earlier.
async fn has_intents(state: &State, user: UserName) -> bool {
    state.0.reader.intents().await.is_ok_and(|intents| intents.views().any(|view| view.user == Some(user)))
}

async fn serve_stream(state: State, router: Router, node: NodeId, stream: Tunnel) {
    let Ok(Ok(stream)) = tokio::time::timeout(REQUEST_TIMEOUT, super::stream::accept(stream)).await else { return };
    // A node that is stopping resets the stream, so that the member tries again.
    let Ok(user) = state.0.agent.read(move |managers, now| managers.federation.invited_user(&node, now)).await else {
        return;
    };
    let admitted = match user {
        Some(user) if state.0.lab.accept_jobs || has_intents(&state, user).await => Ok(Caller::of_member(node, user)),
        Some(_) => Err(TURNED_OFF),
        None => Err(NOT_INVITED),
    };
    let router = TowerToHyperService::new(router);
    let service = service_fn(|mut request: Request<Incoming>| {
        let response = admitted.clone().map(|mut caller| {
            if request.headers().get(SCOPE_HEADER).is_some_and(|scope| *scope == Scope::Read.to_string()) {
                caller.scope = Scope::Read;
            }
            request.extensions_mut().insert(caller);
            router.call(request)
        });
        async move {
            match response {
                Ok(response) => response.await,
                Err(detail) => Ok::<_, Infallible>(Problem::lab_refuses(detail.to_owned()).into_response()),
            }
        }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(REQUEST_TIMEOUT);
    let connection = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
    let ended = async {
        match &admitted {
            // A download or an upload must not outlast the membership.
            Ok(caller) => state.ended(caller).await,
            Err(_) => tokio::time::sleep(REQUEST_TIMEOUT).await,
        }
    };
    tokio::select! {
        _ = connection => {}
        () = ended => {}
    }
}
