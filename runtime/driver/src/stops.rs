//! [`Driver::stop`] and [`Driver::stop_and_keep`] for drivers that implement [`Driver::halt`] and [`Driver::delete_data`].

use std::time::Duration;

use crate::Driver;
use crate::data::{ContainerFiles, Deletion};

/// Stops a workload, and deletes its data on behalf of its owner.
pub async fn stop(driver: &dyn Driver, id: &str, grace: Duration) {
    let result = match driver.halt(id, grace, ContainerFiles::Remove).await {
        Ok(halted) if halted.data.is_some() => driver.delete_data(id, Deletion::Owner).await,
        other => other.map(drop),
    };
    if let Err(error) = result {
        tracing::warn!(id, %error, "cannot remove a workload");
    }
}

/// Stops a workload, and returns the bytes of its data. An unknown id and a failure count as data of unknown size.
pub async fn stop_and_keep(driver: &dyn Driver, id: &str, grace: Duration) -> Option<u64> {
    let is_unknown = driver.follow(id).is_none();
    match driver.halt(id, grace, ContainerFiles::Keep).await {
        Ok(halted) => halted.data.map(|data| data.bytes).or(is_unknown.then_some(0)),
        Err(error) => {
            tracing::warn!(id, %error, "cannot stop a workload");
            Some(0)
        }
    }
}
