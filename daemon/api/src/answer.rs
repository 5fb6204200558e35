//! Responses of the handlers, and commands of the operator to the agent.

use std::time::Duration;

use agent::{Command, CommandResponse};
use daemon_http::problem::Problem;
use federation::commands::{CommandResult, OperatorCommand};
use serde_json::Value;

use super::{State, schema::Done};
pub(crate) use daemon_http::problem::unexpected;

/// The longest delay of a response that waits for a change.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(30);

/// The result of a handler.
pub(crate) type Answer<T = Value> = Result<axum::Json<T>, Problem>;

/// Like [`unexpected`], for a command of the operator. The log doesn't show the result, which may be a secret.
pub(crate) fn unexpected_result() -> Problem {
    tracing::error!("internal error: the node produced the wrong type of result for this call");
    Problem::internal("internal error: the node produced the wrong type of result for this call")
}

/// Sends an operator's command to the agent.
pub(crate) async fn operate(state: &State, command: OperatorCommand) -> Result<CommandResult, Problem> {
    match state.0.agent.command(Command::Operate(command)).await? {
        CommandResponse::Operated(operated) => Ok(operated),
        // The other domain had approved this one before the request.
        CommandResponse::Partner(_) => Ok(CommandResult::Done),
        other => Err(unexpected(&other)),
    }
}

/// Sends an operator's command to the agent, and returns whether the partner has confirmed it.
pub(crate) async fn done(state: &State, command: OperatorCommand) -> Answer<Done> {
    let operated = operate(state, command).await?;
    let why = pending_reason(&operated);
    Ok(axum::Json(Done { done: why.is_none(), reason: why.map(str::to_owned), note: None }))
}

/// Returns why the partner has not confirmed yet; `None` if no confirmation is pending.
pub(crate) fn pending_reason(operated: &CommandResult) -> Option<&str> {
    match operated {
        CommandResult::Pending => Some("the partner has not answered yet"),
        CommandResult::SendFailed(why) => Some(why),
        CommandResult::Done | CommandResult::Plan(_) | CommandResult::Secret(_) | CommandResult::Pong(_) => None,
    }
}

/// Returns the problem for a component that can't be stored or read. Unlike a refusal for another node, it names the path and the
/// system's error.
pub(crate) fn of_cache(error: wasm_driver::CacheError) -> Problem {
    rear_proto::Refusal::new(daemon_channels::modules::code_of(&error), format!("{:#}", anyhow::Error::from(error)))
        .into()
}

/// Generates the secret for planned partners, and returns it in hexadecimal.
pub(crate) async fn make_secret(state: &State) -> Result<String, Problem> {
    let CommandResult::Secret(secret) = operate(state, OperatorCommand::MakeSecret).await? else {
        return Err(unexpected_result());
    };
    Ok(hex::encode(secret))
}

#[cfg(test)]
mod tests {
    use axum::{http::StatusCode, response::IntoResponse as _};

    use super::*;

    #[test]
    fn an_unexpected_response_of_the_agent_is_an_internal_error() {
        let problem = unexpected(&CommandResponse::Renewed);
        assert_eq!(problem.into_response().status(), StatusCode::INTERNAL_SERVER_ERROR);
    }
}
