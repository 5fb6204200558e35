//! Keeps a node that only borrows from asking its router for a port: it makes all its connections itself.

use std::time::Duration;

use daemon_files::config::Config;
use daemon_host::host::AgentHandle;

/// Short enough for the port to be open when a user repeats an invitation that had only local addresses.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Returns whether the settings allow a mapping, but don't show that anybody needs to connect to this node.
pub(crate) fn depends_on_ledger(config: &Config) -> bool {
    let is_allowed = config.transport.map_ports && config.listens_for_other_machines();
    let shares_nothing = config.offer.is_empty() && config.discovery.expose.is_empty();
    is_allowed && config.role_is_default && shares_nothing
}

/// Keeps the ports forwarded except while the node only borrows, until the agent ends.
pub(crate) async fn follow(transport: transport::Handle, agent: AgentHandle) {
    loop {
        let only_borrows = agent.read(|managers, now| {
            managers.rear.flavours().next().is_none() && managers.federation.has_only_partners(now)
        });
        let Ok(only_borrows) = only_borrows.await else { return };
        transport.set_port_mapping(!only_borrows);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ledger_never_overrules_a_refusal_or_a_chosen_role() {
        let mut borrower = Config { role_is_default: true, ..Config::default() };
        assert!(!depends_on_ledger(&borrower));
        borrower.transport.map_ports = true;
        assert!(depends_on_ledger(&borrower));
        assert!(!depends_on_ledger(&Config { announce: false, ..borrower.clone() }));
        assert!(!depends_on_ledger(&Config { role_is_default: false, ..borrower }));
    }
}
