//! The files of compose services through stops, reboots and limits, with a real engine. Without one, these tests only say so.

use std::{fs, sync::OnceLock};

use crate::{
    containers::{self, SETTINGS, container_offer, docker, leftovers},
    engine_disk::until_it_says,
    support::{Pair, ask_until, submit},
};

/// An image with two volumes, one below the other.
const IMAGE: &str = "tombolo/volumes:1";
/// Counts its starts in the container and in a volume, and exits with 0 when it is asked to, as servers do.
const SERVER: &str = "trap \"exit 0\" TERM; echo started; echo -n c >>/starts; echo -n v >>/data/inner/starts; \
                      busybox sleep 9999 & wait";

/// A compose service on another node.
struct Service {
    pair: Pair,
    id: String,
}

fn create_image() {
    let container = docker(&["create", containers::IMAGE, "sh"]).unwrap();
    docker(&["commit", "--change", "VOLUME /data /data/inner", &container, IMAGE]).unwrap();
    docker(&["rm", &container]).unwrap();
}

impl Service {
    async fn start(keys: &str) -> Option<Self> {
        static HAS_IMAGE: OnceLock<Option<()>> = OnceLock::new();
        (*HAS_IMAGE.get_or_init(|| containers::create_image().then(create_image)))?;
        let mut service = Self { pair: Pair::new(&container_offer("2", 8), SETTINGS).await, id: String::new() };
        service.submit(keys).await;
        service.until_starts("cv").await;
        Some(service)
    }

    async fn submit(&mut self, keys: &str) {
        self.submit_image(IMAGE, keys).await;
    }

    async fn submit_image(&mut self, image: &str, keys: &str) {
        let file = self.pair.sandbox.path().join("compose.yaml");
        let service = format!("image: '{image}', command: [sh, -c, '{SERVER}'], mem_limit: 64m, {keys}");
        fs::write(&file, format!("name: app\nservices: {{ db: {{ {service} }} }}")).unwrap();
        self.id = submit(&self.pair.borrower, &file).await;
    }

    async fn run(&self, script: &str) -> Option<String> {
        self.pair.borrower.expect(&["exec", "app", "-n", "--", "sh", "-c", script]).await.ok()
    }

    async fn until_starts(&self, starts: &str) {
        ask_until(|| async {
            self.run("cat /starts /data/inner/starts").await.filter(|output| output.trim() == starts)
        })
        .await;
    }

    async fn until_log(&self, is_whole: impl Fn(&str) -> bool) -> String {
        ask_until(|| async { self.pair.borrower.expect(&["logs", "app"]).await.ok().filter(|log| is_whole(log)) }).await
    }

    /// Runs a command of Docker on the provider's containers whose names end with `suffix`.
    fn docker(&self, command: &str, suffix: &str) -> String {
        let label = format!("label=io.tombolo.node={}", self.pair.provider.id());
        let name = format!("name={suffix}$");
        let ids = docker(&["ps", "--all", "--quiet", "--filter", &label, "--filter", &name]).unwrap();
        docker(&command.split(' ').chain(ids.lines()).collect::<Vec<_>>()).unwrap()
    }

    async fn while_node_is_down(&mut self, command: &str, suffix: &str) {
        self.pair.provider.stop().await.unwrap();
        self.docker(command, suffix);
        self.pair.provider.start().await.unwrap();
    }

    async fn delete(self) {
        self.pair.borrower.expect(&["delete", &self.id, "--delete-data", "--wait"]).await.unwrap();
        ask_until(|| async { leftovers(self.pair.provider.id()).is_empty().then_some(()) }).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn service_runs_again_after_each_stop_by_its_provider_until_it_ends_by_itself() {
    let Some(mut service) = Service::start("restart: 'no', stop_grace_period: 3m").await else { return };
    assert_eq!(service.docker("inspect --format {{.Config.StopTimeout}}", "-0"), "180");
    service.docker("stop", "-0");
    service.until_starts("ccvv").await;
    service.run("echo last >/proc/1/fd/1").await.unwrap();
    assert_eq!(service.until_log(|log| log.contains("last")).await.matches("started").count(), 2);
    service.while_node_is_down("stop", "-0").await;
    service.until_starts("cccvvv").await;
    service.while_node_is_down("stop", "").await;
    service.until_starts("ccccvvvv").await;
    service.run("kill 1").await;
    service.pair.borrower.follow(&service.id, |intent| intent["phase"] == "Succeeded").await.unwrap();
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn container_keeps_its_files_until_it_is_changed_or_pruned_and_its_volumes_beyond_that() {
    let Some(mut service) = Service::start("restart: always").await else { return };
    service.pair.borrower.expect(&["restart", "app"]).await.unwrap();
    service.until_starts("ccvv").await;
    service.while_node_is_down("rm --force", "-net").await;
    service.until_starts("cccvvv").await;
    service.while_node_is_down("stop", "").await;
    service.until_starts("ccccvvvv").await;
    service.submit("restart: always, environment: [A=1]").await;
    service.until_starts("cvvvvv").await;
    service.while_node_is_down("rm --force", "").await;
    service.until_starts("cvvvvvv").await;
    service.until_log(|log| log.contains("was removed at the provider")).await;
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pruned_container_without_volumes_is_reported() {
    if !containers::create_image() {
        return;
    }
    let mut service = Service { pair: Pair::new(&container_offer("2", 8), SETTINGS).await, id: String::new() };
    service.submit_image(containers::IMAGE, "restart: always").await;
    service.until_log(|log| log.contains("started")).await;
    service.while_node_is_down("rm --force", "").await;
    service.until_log(|log| log.contains("was removed at the provider")).await;
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_does_not_start_without_one_of_its_volumes() {
    let Some(mut service) = Service::start("restart: always").await else { return };
    service.pair.provider.stop().await.unwrap();
    service.docker("rm --force", "");
    let volumes = leftovers(service.pair.provider.id());
    let (first, second) = volumes.split_once('\n').unwrap();
    docker(&["volume", "rm", first]).unwrap();
    service.pair.provider.start().await.unwrap();
    until_it_says(&service.pair.borrower, &service.id, "--delete-data").await;
    assert_eq!(leftovers(service.pair.provider.id()), second);
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_that_keeps_growing_beyond_its_limit_stays_stopped_with_its_files() {
    let Some(service) = Service::start("restart: always, x-tombolo: { disk: 256Mi }").await else { return };
    service.run("busybox dd if=/dev/zero of=/file bs=1M count=0 seek=260").await;
    service.until_starts("ccvv").await;
    service.run("busybox dd if=/dev/zero of=/file bs=1M count=0 seek=300").await;
    until_it_says(&service.pair.borrower, &service.id, "keep growing").await;
    let home = service.pair.sandbox.path();
    for (from, file, content) in [("app:/starts", "starts", "cc"), ("app:/data", "data/inner/starts", "vv")] {
        service.pair.borrower.expect(&["cp", from, home.to_str().unwrap()]).await.unwrap();
        assert_eq!(fs::read_to_string(home.join(file)).unwrap(), content);
    }
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_by_name_finds_the_data_that_an_ended_application_has_passed_on() {
    let Some(mut service) = Service::start("").await else { return };
    service.run("kill 1").await;
    service.pair.borrower.follow(&service.id, |intent| intent["phase"] == "Succeeded").await.unwrap();
    service.submit("").await;
    service.until_starts("ccvv").await;
    service.pair.borrower.expect(&["delete", &service.id, "--wait"]).await.unwrap();
    service.pair.borrower.expect(&["intents", "restore", "app"]).await.unwrap();
    service.until_starts("cvvv").await;
    service.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_can_be_changed_while_its_only_provider_is_drained() {
    let Some(mut service) = Service::start("restart: always").await else { return };
    service.pair.provider.expect(&["node", "drain"]).await.unwrap();
    until_it_says(&service.pair.borrower, &service.id, "waiting for its data").await;
    service.submit("restart: always, environment: [A=1]").await;
    service.pair.provider.expect(&["node", "drain", "--end"]).await.unwrap();
    service.until_starts("cvv").await;
    service.delete().await;
}
