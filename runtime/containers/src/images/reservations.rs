//! Sets disk space aside for the images that are being loaded, so that they don't all count on the same free space.

use tokio::sync::watch;

/// The total number of bytes that are set aside.
#[derive(Default)]
pub(super) struct Claims(watch::Sender<u64>);

/// Disk space that is set aside until this is dropped.
pub(super) struct Claim<'a> {
    claims: &'a Claims,
    bytes: u64,
}

impl Claims {
    /// Waits until `make_room` finds space for `bytes` in addition to the other claims. Fails only if there are no others to wait for.
    pub(super) async fn claim<E, F: Future<Output = Result<(), E>>>(
        &self,
        bytes: u64,
        make_room: impl Fn(u64) -> F,
    ) -> Result<Claim<'_>, E> {
        let mut changes = self.0.subscribe();
        loop {
            let others = *changes.borrow_and_update();
            let needed = others.saturating_add(bytes);
            match make_room(needed).await {
                Ok(()) if self.replace(others, needed) => return Ok(Claim { claims: self, bytes: needed - others }),
                Err(error) if others == 0 => return Err(error),
                Ok(()) | Err(_) => {}
            }
            // `self` holds the sender, so this can't fail.
            let _ = changes.changed().await;
        }
    }

    /// Returns `false` if another claim has changed the total in the meantime.
    fn replace(&self, old: u64, new: u64) -> bool {
        self.0.send_if_modified(|total| {
            let is_unchanged = *total == old;
            if is_unchanged {
                *total = new;
            }
            is_unchanged
        })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.claims.0.send_modify(|total| *total -= self.bytes);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::future::{Ready, ready};
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    fn disk_of_100(bytes: u64) -> Ready<Result<(), u64>> {
        ready(if bytes <= 100 { Ok(()) } else { Err(bytes) })
    }

    #[test]
    fn image_waits_while_others_have_claimed_its_space() {
        let claims = Claims::default();
        let first = claims.claim(60, disk_of_100).now_or_never().unwrap().unwrap();
        let _second = claims.claim(30, disk_of_100).now_or_never().unwrap().unwrap();
        let mut third = pin!(claims.claim(60, disk_of_100));
        assert!(third.as_mut().now_or_never().is_none());
        drop(first);
        assert!(third.now_or_never().unwrap().is_ok());
    }

    #[test]
    fn image_that_never_fits_is_refused_once_it_is_alone() {
        let claims = Claims::default();
        let first = claims.claim(10, disk_of_100).now_or_never().unwrap().unwrap();
        let mut large = pin!(claims.claim(101, disk_of_100));
        assert!(large.as_mut().now_or_never().is_none());
        drop(first);
        assert_eq!(large.now_or_never().unwrap().err(), Some(101));
    }
}
