//! Shortens a list of offers so that one member or partner can't hide all others behind many cheap offers.

use std::collections::BTreeSet;

/// Keeps `most` of the sorted offers, in their order. The last quarter is for sellers that have no offer before it.
pub(crate) fn shortlist<T, S: Ord>(mut offers: Vec<T>, most: usize, seller: impl Fn(&T) -> S) -> Vec<T> {
    if offers.len() <= most {
        return offers;
    }
    let (cheapest, mut sellers) = (most - most / 4, BTreeSet::new());
    let (mut kept, mut repeated) = (Vec::new(), Vec::new());
    for (position, offer) in offers.iter().enumerate() {
        if kept.len() == most {
            break;
        }
        let is_kept = sellers.insert(seller(offer)) || position < cheapest;
        if is_kept { kept.push(position) } else { repeated.push(position) }
    }
    let kept: BTreeSet<_> = kept.into_iter().chain(repeated).take(most).collect();
    let mut positions = 0..;
    offers.retain(|_| positions.next().is_some_and(|position| kept.contains(&position)));
    offers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_seller_cannot_fill_the_shortlist() {
        let kept = |sellers: &str| String::from_iter(shortlist(sellers.chars().collect(), 8, |seller| *seller));
        assert_eq!(kept("aaaaaaaaaaaabbcd"), "aaaaaabc");
        assert_eq!(kept("aaaaaaaaaaaabb"), "aaaaaaab");
        assert_eq!(kept("abcdefghij"), "abcdefgh");
        assert_eq!(kept("aab"), "aab");
    }
}
