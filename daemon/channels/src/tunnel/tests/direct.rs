//! Data goes without a second encryption only where no relay is between the ends.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    chain::{Chain, FAR},
    *,
};

const TEXT: &[u8] = b"the diagnosis of a patient";

impl End {
    fn trusts_its_transport(&self, trusts: bool) {
        self.fake.encrypts.store(trusts, Ordering::Relaxed);
    }
}

/// Sends many records each way, and ends each direction by itself. Returns in which directions the tap has seen the text.
async fn exchange(borrower: &End, provider: &mut End, tap: &Tap) -> [bool; 2] {
    let mut ends = [borrower.opens().await.unwrap(), Box::new(provider.accepts().await)];
    for _ in 0..2 {
        let [from, to] = &mut ends;
        let data = TEXT.repeat(10_000);
        let mut read = Vec::new();
        let sending = async {
            from.write_all(&data).await?;
            from.shutdown().await
        };
        soon(async { tokio::try_join!(sending, to.read_to_end(&mut read)) }).await.unwrap();
        assert!(read == data);
        ends.reverse();
    }
    [true, false].map(|out| tap.passed(out).windows(TEXT.len()).any(|bytes| bytes == TEXT))
}

#[tokio::test]
async fn neighbours_leave_the_encryption_to_the_transport_only_if_both_can() {
    for can in [[true, true], [true, false], [false, true]] {
        let (borrower, mut provider) = pair();
        let tap = Tap::listening();
        borrower.trusts_its_transport(can[0]);
        provider.trusts_its_transport(can[1]);
        borrower.is_tapped(PROVIDER, &tap);
        assert_eq!(exchange(&borrower, &mut provider, &tap).await, [can == [true, true]; 2], "{can:?}");
    }
}

#[tokio::test]
async fn a_relay_sees_no_plain_data() {
    let mut chain = Chain::new();
    let tap = Tap::listening();
    chain.borrower.trusts_its_transport(true);
    chain.provider.trusts_its_transport(true);
    chain.near.is_tapped(FAR, &tap);
    assert_eq!(exchange(&chain.borrower, &mut chain.provider, &tap).await, [false; 2]);
}
