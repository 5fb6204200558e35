//! Shortens a list of offers so that one member or partner can't hide all others behind many cheap offers.

use std::collections::BTreeSet;

/// Keeps `most` of the sorted offers, in their order.
///
/// The first three quarters of the places go to the first offers. The last quarter is for sellers that have no offer
/// among those, as far as there are such sellers.
pub(crate) fn shortlist<T, S: Ord>(offers: Vec<T>, most: usize, seller: impl Fn(&T) -> S) -> Vec<T> {
    if offers.len() <= most {
        return offers;
    }

    let open_places = most - most / 4;
    let mut sellers = BTreeSet::new();
    let mut kept = Vec::new();
    let mut passed_over = Vec::new();
    for (position, offer) in offers.iter().enumerate() {
        if kept.len() == most {
            break;
        }
        let is_new_seller = sellers.insert(seller(offer));
        if is_new_seller || position < open_places {
            kept.push(position);
        } else {
            passed_over.push(position);
        }
    }

    // If there are too few sellers, the offers that were passed over fill the remaining places.
    let kept: BTreeSet<_> = kept.into_iter().chain(passed_over).take(most).collect();
    offers.into_iter().enumerate().filter(|(position, _)| kept.contains(position)).map(|(_, offer)| offer).collect()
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
