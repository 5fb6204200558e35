//! Reads a daemon's tables through its API, for the auditor.

use daemon::api::schema::{Allocation, Contract, Flavour, Reservation, ReservationState, Router};

use tombolo::sandbox::ApiClient;

/// Number of attempts to read the allocations while the flavours stay the same. The two tables need separate requests,
/// and the daemon may grant capacity between them. After the last attempt, their sums are not checked.
const TRIES: usize = 16;

/// A daemon's tables, all read at about the same time.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// The flavours that the node offers.
    pub flavours: Vec<Flavour>,
    /// The allocations, including those of reservations.
    pub allocations: Vec<Allocation>,
    /// Whether no flavour changed while the allocations were read, so that the two can be compared.
    pub is_consistent: bool,
    /// The contracts, live and ended.
    pub contracts: Vec<Contract>,
    /// The reservations, live and ended.
    pub reservations: Vec<Reservation>,
    /// The virtual routers.
    pub routers: Vec<Router>,
}

impl Tables {
    /// Reads all tables.
    ///
    /// # Errors
    /// If the daemon does not respond, or responds with something other than its tables.
    pub async fn read(client: &ApiClient) -> anyhow::Result<Self> {
        let mut tables = Self { flavours: client.rows("/v1/flavours").await?, ..Self::default() };
        for _ in 0..TRIES {
            tables.allocations = client.rows("/v1/allocations").await?;
            let after: Vec<Flavour> = client.rows("/v1/flavours").await?;
            let epochs = |flavours: &[Flavour]| -> Vec<_> {
                flavours.iter().map(|flavour| (flavour.id, flavour.epoch.clone())).collect()
            };
            tables.is_consistent = epochs(&tables.flavours) == epochs(&after);
            tables.flavours = after;
            if tables.is_consistent {
                break;
            }
        }
        tables.contracts = client.rows("/v1/contracts").await?;
        tables.reservations = client.rows("/v1/reservations").await?;
        tables.routers = client.rows("/v1/routers").await?;
        Ok(tables)
    }

    /// Describes a contract, reservation, allocation, router or missing capacity that is left, if there is any.
    pub fn remaining(&self) -> Option<String> {
        let contract = self.contracts.iter().find(|contract| contract.is_live());
        let contract = contract.map(|contract| format!("contract {} is still {}", contract.id, contract.state));
        let hold = || self.reservations.iter().find(|reservation| reservation.state == ReservationState::Held);
        let hold = || hold().map(|hold| format!("reservation {} is still held", hold.id));
        let allocation = || self.allocations.iter().find(|allocation| allocation.is_live());
        let allocation = || {
            allocation().map(|allocation| {
                format!("allocation {} ({}) is still {}", allocation.id, allocation.kind, allocation.status)
            })
        };
        let short = || self.flavours.iter().find(|flavour| flavour.available != flavour.characteristics.base);
        let short = || {
            short().map(|flavour| {
                format!(
                    "flavour {}: only {} of {} is available",
                    flavour.id, flavour.available, flavour.characteristics.base
                )
            })
        };
        let router =
            || (!self.routers.is_empty()).then(|| format!("{} routers have not been removed", self.routers.len()));
        contract.or_else(hold).or_else(allocation).or_else(short).or_else(router)
    }
}
