//! Divides the pods that need a node into purchases.
//!
//! Pods with the same conditions share a purchase. Capacity that is being bought, and new nodes that the scheduler has yet to
//! fill, count as free.

use kernel::Resources;
use orchestrator::intent::Constraints;
use rear_proto::price::Rate;

use super::allocatable::larger;
use crate::{capacity_request::CapacityRequest, gpus::NodeGpus};

/// Capacity that is being bought, or that a new node has free.
#[derive(Debug, Clone, Default)]
pub(crate) struct Coming {
    pub(crate) free: Resources,
    pub(crate) place: Constraints,
    /// The GPUs of its node, once that exists.
    pub(crate) gpus: Option<NodeGpus>,
    /// The only pod that may count on it, if there may be no offer.
    pub(crate) pod: Option<String>,
}

/// The capacity of a new node.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Purchase {
    pub(crate) resources: Resources,
    pub(crate) place: Constraints,
    pub(crate) max_price: Option<Rate>,
    pub(crate) max_gpu_price: Option<Rate>,
    /// Whether its pods only accept a node of Liqo.
    pub(crate) needs_liqo: bool,
    /// The pods for which it is bought.
    pub(crate) pods: Vec<String>,
}

impl Purchase {
    /// Adds room for smaller pods that have other capacity: the scheduler may bind them here first, and then a larger one would fit
    /// nowhere. `bought` are the pods of all purchases.
    pub(crate) fn add_smaller(&mut self, requests: &[CapacityRequest], bought: &[String], size: &Resources) {
        let own = requests.iter().filter(|request| self.pods.contains(&request.uid));
        let largest = own.fold(Resources::default(), |largest, request| larger(largest, &request.resources));
        // A second GPU for the same pod would be a dear precaution.
        let is_other = |request: &&CapacityRequest| !bought.contains(&request.uid) && request.resources.gpu.is_zero();
        let others = requests.iter().filter(is_other);
        let others =
            others.filter(|request| request.needs_liqo == self.needs_liqo && request.may_use(&self.place, None));
        for CapacityRequest { uid, resources, .. } in others {
            let sum = self.resources.saturating_add(resources);
            if resources.holds(&largest).is_err() && size.holds(&sum).is_ok() {
                self.resources = sum;
                self.pods.push(uid.clone());
            }
        }
    }
}

/// Returns the purchases, each of at most `size`, and the pods that exceed this size. Pods that aren't due use the capacity that is
/// coming, too, but cause no purchase.
pub(crate) fn plan(
    requests: &[CapacityRequest],
    mut coming: Vec<Coming>,
    size: &Resources,
    is_due: impl Fn(&str) -> bool,
) -> (Vec<Purchase>, Vec<String>) {
    let mut purchases: Vec<Purchase> = Vec::new();
    let mut too_large = Vec::new();
    for request in requests {
        let CapacityRequest { uid, resources, place, max_price, max_gpu_price, needs_own_node, .. } = request;
        let is_usable = |coming: &&mut Coming| {
            request.may_use(&coming.place, coming.gpus.as_ref()) && coming.pod.as_ref().is_none_or(|pod| pod == uid)
        };
        let mut usable = coming.iter_mut().filter(is_usable);
        if let Some((left, found)) = usable.find_map(|coming| Some((coming.free.checked_sub(resources).ok()?, coming)))
        {
            found.free = left;
            continue;
        }
        if size.holds(resources).is_err() {
            too_large.push(uid.clone());
            continue;
        }
        if !is_due(uid) {
            continue;
        }
        let fits = |purchase: &&mut Purchase| {
            let sum = purchase.resources.saturating_add(resources);
            let has_prices = (purchase.max_price, purchase.max_gpu_price) == (*max_price, *max_gpu_price);
            purchase.place == *place
                && purchase.needs_liqo == request.needs_liqo
                && has_prices
                && size.holds(&sum).is_ok()
        };
        match purchases.iter_mut().find(fits).filter(|_| !needs_own_node) {
            Some(purchase) => {
                purchase.resources = purchase.resources.saturating_add(resources);
                purchase.pods.push(uid.clone());
            }
            None => purchases.push(Purchase {
                resources: *resources,
                place: place.clone(),
                max_price: *max_price,
                max_gpu_price: *max_gpu_price,
                needs_liqo: request.needs_liqo,
                pods: vec![uid.clone()],
            }),
        }
    }
    (purchases, too_large)
}

#[cfg(test)]
mod tests {
    use kernel::Quantity;

    use super::*;

    fn cores(cpu: u64) -> Resources {
        Resources { cpu: Quantity::units(cpu), pods: Quantity::units(1), ..Resources::default() }
    }

    fn request(uid: &str, cpu: u64, location: Option<&str>) -> CapacityRequest {
        let place = Constraints { location: location.map(str::to_owned), ..Constraints::default() };
        CapacityRequest { uid: uid.to_owned(), resources: cores(cpu), place, ..CapacityRequest::default() }
    }

    fn size() -> Resources {
        Resources { pods: Quantity::units(3), ..cores(8) }
    }

    #[test]
    fn pods_share_a_node_unless_their_conditions_differ() {
        let requests = [request("a", 2, None), request("b", 2, Some("IT")), request("c", 3, None)];
        let (purchases, too_large) = plan(&requests, Vec::new(), &size(), |_| true);
        assert_eq!(purchases.iter().map(|purchase| purchase.pods.join(" ")).collect::<Vec<_>>(), ["a c", "b"]);
        assert_eq!((purchases[0].resources.cpu, purchases[0].resources.pods), (Quantity::units(5), Quantity::units(2)));
        assert!(too_large.is_empty());
    }

    #[test]
    fn nodes_have_a_limit_of_any_resource() {
        let requests = ["a", "b", "c", "d"].map(|uid| request(uid, 1, None));
        let (purchases, _) = plan(&requests, Vec::new(), &size(), |_| true);
        assert_eq!(purchases.iter().map(|purchase| purchase.pods.len()).collect::<Vec<_>>(), [3, 1]);
        assert_eq!(plan(&[request("a", 9, None)], Vec::new(), &size(), |_| true), (Vec::new(), vec!["a".to_owned()]));
        let memory = Quantity::bytes(1 << 30);
        let requests =
            requests.map(|request| CapacityRequest { resources: Resources { memory, ..request.resources }, ..request });
        assert_eq!(plan(&requests, Vec::new(), &Resources { memory, ..size() }, |_| true).0.len(), 4);
    }

    #[test]
    fn capacity_that_is_coming_is_not_bought_again() {
        let requests = [request("a", 2, None), request("b", 2, None)];
        let coming = Coming { free: Resources { pods: Quantity::units(5), ..cores(3) }, ..Coming::default() };
        let bought = |requests: &[CapacityRequest]| {
            let (purchases, _) = plan(requests, vec![coming.clone()], &size(), |uid| uid != "late");
            purchases.iter().map(|purchase| purchase.pods.join(" ")).collect::<Vec<_>>()
        };
        assert_eq!(bought(&requests), ["b"]);
        assert_eq!(bought(&[request("c", 1, Some("IT"))]), ["c"], "it needs another place");
        assert_eq!(bought(&[request("late", 2, None), request("d", 2, None)]), ["d"]);
        assert_eq!(
            bought(&[request("d", 2, None), request("late", 2, None)]),
            [""; 0],
            "there is capacity for one, and none is due"
        );
    }

    #[test]
    fn pods_do_not_count_on_capacity_that_another_one_may_never_get() {
        let coming = Coming { free: cores(8), pod: Some("large".to_owned()), ..Coming::default() };
        let requests = [request("small", 1, None), request("large", 8, None)];
        let (purchases, _) = plan(&requests, vec![coming], &size(), |_| true);
        assert_eq!(purchases.iter().map(|purchase| purchase.pods.join(" ")).collect::<Vec<_>>(), ["small"]);
    }

    #[test]
    fn purchase_has_room_for_smaller_pods_that_the_scheduler_may_bind_there() {
        let requests = [request("small", 1, None), request("same", 4, None), request("large", 4, None)];
        let purchase = |size: &Resources| {
            let resources = cores(4);
            let pods = vec!["large".to_owned()];
            let mut purchase = Purchase { resources, pods, ..Purchase::default() };
            purchase.add_smaller(&requests, &["large".to_owned()], size);
            (purchase.resources.cpu, purchase.pods.join(" "))
        };
        assert_eq!(purchase(&size()), (Quantity::units(5), "large small".to_owned()));
        assert_eq!(purchase(&cores(8)), (Quantity::units(4), "large".to_owned()), "a node has one pod at most");
    }
}
