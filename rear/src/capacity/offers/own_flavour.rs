//! The record of a flavour that this node offers.

use rear_proto::{Epoch, RecordError, Table, price::Money, record::decode};
use serde::{Deserialize, Serialize};

use crate::offer::{Access, Offer};

/// An own flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "StoredFlavour", from = "StoredFlavour")]
pub(crate) struct OwnFlavour {
    pub(crate) offer: Offer,
    /// Offered by the operator, not by the configuration.
    pub(crate) by_hand: bool,
    /// Withdrawn by the operator until it is offered again, even if the configuration offers it.
    pub(crate) withdrawn: bool,
    /// Epoch of the last change since the start; not stored.
    pub(crate) epoch: Epoch,
}

/// The stored form of an own flavour.
#[derive(Serialize, Deserialize)]
struct StoredFlavour {
    offer: Offer,
    by_hand: bool,
    withdrawn: bool,
    access: Option<Access>,
    gpu_price: Option<Money>,
}

impl From<OwnFlavour> for StoredFlavour {
    fn from(own: OwnFlavour) -> Self {
        let OwnFlavour { mut offer, by_hand, withdrawn, epoch: _ } = own;
        let access = offer.access.take();
        let gpu_price = offer.gpu_price.take();
        Self { offer, by_hand, withdrawn, access, gpu_price }
    }
}

impl From<StoredFlavour> for OwnFlavour {
    fn from(stored: StoredFlavour) -> Self {
        let StoredFlavour { offer, by_hand, withdrawn, access, gpu_price } = stored;
        Self { offer: Offer { access, gpu_price, ..offer }, by_hand, withdrawn, epoch: Epoch::default() }
    }
}

impl rear_proto::Record for OwnFlavour {
    const VERSION: u16 = 4;
}

/// Returns the configured offers among the rows of table `flavours`.
///
/// # Errors
/// When a row can't be read.
pub fn configured_offers<'a>(rows: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<Offer>, RecordError> {
    let mut offers = Vec::new();
    for row in rows {
        let own: OwnFlavour = decode(Table::Flavours, row)?;
        if !own.by_hand {
            offers.push(own.offer);
        }
    }
    Ok(offers)
}
