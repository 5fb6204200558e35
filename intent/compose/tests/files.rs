//! Volumes, and the files that travel.

use std::time::{Duration, UNIX_EPOCH};

use kernel::Quantity;
use rear_proto::pod::{Bundle, SeedSource, VolumeSource};
use rear_proto::workload::Restart;

use crate::sample::{sample, web};

#[test]
fn volumes_are_kept_and_start_with_the_files_of_the_image() {
    let text = "services:
  web: { image: a, volumes: ['my_data:/data', /cache, 'bare:/bare:nocopy'], tmpfs: /tmp, shm_size: 2g }
volumes: { my_data: { x-tombolo: { size: 20Gi } }, bare: }";
    let app = sample(text).runs();
    assert_eq!(app.mounted("web", "/data"), &VolumeSource::Kept { size: 20 << 30 });
    assert_eq!(app.mounted("web", "/dev/shm"), &VolumeSource::Empty { memory: true, size: 2 << 30 });
    let seeds: Vec<_> = app.pod("web").seeds.iter().map(|seed| (&*seed.volume, &seed.from)).collect();
    assert_eq!(seeds, [("cache", &SeedSource::Image), ("my-data", &SeedSource::Image)]);
    let resources = app.component("web").workload.resources;
    assert_eq!((resources.storage, resources.memory), (Quantity::bytes(24 << 30), Quantity::bytes((4096 + 128) << 20)));
    web("volumes: ['data:/data']").is_refused(&["there is no volume 'data'"]);
    web("volumes: ['${UNSET}:/data']").is_refused(&["':/data' is missing a path"]);
}

#[test]
fn paths_become_files_or_volumes() {
    let mounts = "['./a.conf:/etc/a.conf', './www:/www:ro', './conf:/conf', './data:/data', '/mnt/big:/big']";
    let project = web(&format!("volumes: {mounts}")).file("a.conf", "a").file("conf/c", "cc");
    let app = project.file("www/b", "b").file("www/a/deep", "deep").runs();
    assert_eq!(app.contents("web", "/etc/a.conf"), ["a"]);
    assert_eq!(app.contents("web", "/www"), ["deep", "b"]);
    assert!(
        ["/conf", "/data", "/big"].iter().all(|path| matches!(app.mounted("web", path), VolumeSource::Kept { .. }))
    );
    let [seed] = &app.pod("web").seeds[..] else { panic!("only one folder has files") };
    assert!(matches!(&seed.from, SeedSource::Files(files) if app.value("web", &files[0].content) == "cc"));
    let sent: Vec<_> = app.0.sent.files.iter().map(|(path, size)| (&**path, *size)).collect();
    assert_eq!(sent, [("a.conf", 1), ("conf/c", 2), ("www/a/deep", 4), ("www/b", 1)]);
    assert!(["./conf", "./data"].iter().all(|name| app.0.sent.writable[*name].ends_with(&name[2..])));
    web("volumes: ['./cert.pem:/c', './www:/www:ro']").is_refused(&["cert.pem doesn't exist", "www doesn't exist"]);
}

#[test]
fn identity_of_a_volume_depends_only_on_its_source() {
    for mounts in ["'my_db:/a', './conf:/b', './a.ini:/c', /d", "/d, './a.ini:/a', './conf/:/my-db:ro', 'my_db:/z:ro'"]
    {
        let text = format!("services: {{ web: {{ image: a, volumes: [{mounts}] }} }}\nvolumes: {{ my_db: }}");
        let app = sample(&text).file("conf/a", "").file("a.ini", "").runs();
        let mut names: Vec<_> = app.component("web").volume_names.values().collect();
        names.sort();
        assert_eq!(names, ["./a.ini", "./conf", "my_db", "web:/d"]);
    }
}

#[test]
fn single_file_is_writable_without_needing_more_of_its_provider() {
    let app = web("volumes: ['./a:/a', './a:/b:ro', './c:/c:ro'], scale: 2").file("a", "").file("c", "").runs();
    let pod = app.pod("web");
    let mounts: Vec<_> = pod.containers[0].mounts.iter().map(|mount| (&*mount.volume, mount.read_only)).collect();
    assert_eq!(mounts, [("a", false), ("a", true), ("c", true)]);
    assert!(!pod.needs_compose());
}

#[test]
fn read_only_folders_have_places_for_inner_mounts() {
    let project = web("volumes: ['./www:/www:ro', /www/cache, './a:/www/b/a', /www/c, /www2]");
    let app = project.file("www/c/d", "").file("a", "").runs();
    let VolumeSource::Files { files } = app.mounted("web", "/www") else { panic!("the folder has no files") };
    assert_eq!(files.iter().map(|file| &*file.path).collect::<Vec<_>>(), ["c/d", "b/a", "cache/.keep"]);
}

#[test]
fn files_outside_of_the_folder_travel_only_with_consent() {
    let secret = "services: { web: { image: a, secrets: [key] } }\nsecrets: { key: { file: ~/.ssh/key } }";
    let projects = [
        web("volumes: ['~/.ssh:/keys']"),
        web("volumes: ['../.ssh/key:/key:ro']"),
        web("env_file: /home/ada/.ssh/key"),
        sample(secret),
        sample(secret).with(|options| options.folder = Some("/home/ada".into())),
        sample("include: [{ path: b.yaml, env_file: ../.ssh/key }]").file("b.yaml", "services: { b: { image: a } }"),
    ];
    for project in projects {
        let project = project.file("/home/ada/.ssh/key", "KEY=1");
        project.is_refused(&["outside the project", "--allow /home/ada/.ssh"]);
        project.with(|options| options.allowed = vec!["/home/ada/.ssh".into()]).runs();
    }
}

#[test]
fn compose_files_outside_of_the_folder_travel_only_with_consent() {
    let other = ("/home/ada/compose.yaml", "services: { db: { image: a, environment: [KEY=1] } }");
    for project in [web("extends: { file: ../compose.yaml, service: db }"), sample("include: [../compose.yaml]")] {
        let project = project.file(other.0, other.1);
        project.is_refused(&["--allow /home/ada/compose.yaml"]);
        let app = project.with(|options| options.allowed = vec![other.0.into()]).runs();
        assert_eq!(app.0.sent.files.keys().collect::<Vec<_>>(), [other.0]);
    }
    for listed in ["../compose.yaml:compose.yaml", "compose.yaml:${HOME}/compose.yaml"] {
        let project = web("").file(other.0, other.1).file(".env", &format!("COMPOSE_FILE={listed}"));
        project.is_refused(&["points outside /home/ada/My_Shop"]);
    }
}

#[test]
fn a_variable_in_the_name_of_the_project_counts_as_sent() {
    let text = "name: $KEY\nservices: { web: { image: a, environment: [A=$COMPOSE_PROJECT_NAME] } }";
    let app = sample(text).shell("KEY", "private").runs();
    assert_eq!(app.env("web"), ["A=private"]);
    assert!(app.0.sent.variables.contains("KEY"));
}

#[test]
fn references_cannot_multiply_the_work() {
    let list = |count, item: fn(usize) -> String| (0..count).map(item).collect::<Vec<_>>().join(", ");
    web(&format!("volumes: [{}]", list(65, |at| format!("/{at}")))).is_refused(&["can have at most 64 volumes"]);
    let extending = list(1025, |at| format!("s{at}: {{ extends: s0 }}"));
    sample(&format!("services: {{ {extending} }}")).is_refused(&["can have at most 1024 services"]);
    assert_eq!(web(&list(100, |at| format!("key{at}: 1"))).is_refused(&[]).lines().count(), 16);

    let mounts = list(500, |at| format!("'a:/{at}'"));
    let declared = list(500, |at| format!("{at:01000}: {{}}"));
    let mounting =
        format!("services: {{ a: {{ image: a, volumes: [{mounts}] }} }}\nvolumes: {{ a: {{}}, {declared} }}");
    sample(&mounting).is_refused(&["grows by more than 128 MiB"]);
}

#[test]
fn the_machine_itself_cannot_be_mounted() {
    let mounts = "volumes: ['/var/run/docker.sock:/s', '/:/host:ro', '/sys/fs:/sys', '/tmp/../proc:/p']";
    let errors = web(mounts)
        .with(|options| options.allowed = vec!["/".into()])
        .is_refused(&["web: volumes[0]: the host's container engine"]);
    assert_eq!(errors.matches("--without web").count(), 4, "{errors}");
    let clock = web("volumes: ['/etc/localtime:/etc/localtime:ro']").shell("TZ", "Europe/Rome").runs();
    assert_eq!((clock.env("web"), clock.pod("web").volumes.len()), (vec!["TZ=Europe/Rome".to_owned()], 0));
}

#[test]
fn large_mounts_are_packed_and_small_ones_stay_in_the_pod() {
    let project = || web("volumes: ['./www:/www:ro', './tls:/tls:ro']").file("tls/key", "secret");
    let many_files = (0..1025).fold(project(), |sample, at| sample.file(&format!("www/{at}"), ""));
    let long_names = (0..999).fold(project(), |sample, at| sample.file(&format!("www/{at:040}"), ""));
    let many_bytes = project().file("www/a", &"x".repeat(9 << 20));
    for sample in [many_files, long_names, many_bytes] {
        let app = sample.runs();
        let VolumeSource::Library { reference } = app.mounted("web", "/www") else { panic!("www isn't packed") };
        assert!(reference.starts_with("library.internal/tombolo.folder/www-"), "{reference}");
        assert!(matches!(app.mounted("web", "/tls"), VolumeSource::Files { .. }));
    }
}

#[test]
fn a_large_writable_mount_gets_a_copy() {
    let large = "x".repeat(9 << 20);
    let app = web("volumes: ['./src:/src', './app.db:/app.db']").file("src/a", &large).file("app.db", &large).runs();
    assert!(matches!(app.mounted("web", "/src"), VolumeSource::Kept { .. }));
    let pod = app.pod("web");
    let originals: Vec<_> = pod.containers[0].mounts.iter().map(|mount| pod.original_of(&mount.volume)).collect();
    assert_eq!(originals, [Some("original"), Some("original-2")]);
}

#[test]
fn items_of_the_library_and_data_sets_can_be_mounted() {
    let app = web("volumes: [{ type: image, source: 'data:imagenet', target: /data }]").runs();
    let reference = "library.internal/tombolo.data/imagenet:latest".to_owned();
    assert_eq!(*app.mounted("web", "/data"), VolumeSource::Library { reference });
    let app = web("volumes: [{ type: image, source: 'library.internal/www:1', target: /www }]").runs();
    assert!(matches!(app.mounted("web", "/www"), VolumeSource::Library { .. }));
}

#[test]
fn secrets_and_configs_are_files() {
    let text = "services:
  web: { image: a, secrets: [a, { source: b, target: other, mode: 0400 }], configs: [c] }
secrets: { a: { file: a.txt }, b: { environment: B }, unused: { external: true } }
configs: { c: { content: 'port $PORT' } }";
    let app = sample(text).file("a.txt", "one").file(".env", "B=two\nPORT=80").runs();
    let contents = ["/run/secrets/a", "/run/secrets/other", "/c"].map(|path| app.contents("web", path).concat());
    assert_eq!(contents, ["one", "two", "port 80"]);
    assert!(
        matches!(app.mounted("web", "/run/secrets/other"), VolumeSource::Files { files } if files[0].mode == 0o400)
    );
    sample(&text.replace("[a,", "[unused, a,")).is_refused(&["secrets.unused", "a.txt doesn't exist", "B is not set"]);
}

#[test]
fn a_text_without_a_folder_can_use_no_files() {
    let posted = |keys: &str| {
        let file = ("text".into(), format!("services: {{ web: {{ image: a, {keys} }} }}"));
        web("").file(".env", "A=1").with(|options| (options.files, options.folder) = (vec![file], None))
    };
    let app = posted("volumes: [/data], environment: [A]").runs();
    assert_eq!((&*app.0.intent.name, app.env("web").len()), ("web", 0));
    for keys in ["volumes: ['./data:/data']", "env_file: /home/ada/My_Shop/.env", "extends: { file: a, service: a }"] {
        posted(keys).is_refused(&["run 'tombolo submit FOLDER'"]);
    }
}

#[test]
fn every_service_is_found_by_its_name() {
    let text = "services:
  web: { image: a, scale: 2, ports: ['8080:80'] }
  My_VPN: { image: a, scale: 2, network_mode: 'service:web' }
  db: { image: a, ports: ['127.0.0.1:5432:5432'] }";
    let app = sample(text).runs();
    let find = |name| {
        app.0
            .intent
            .find_service(name)
            .map(|service| format!("{}/{}", service.workload, service.container.unwrap_or_default()))
    };
    assert_eq!(
        ["web", "My_VPN", "my-vpn-2", "db"].map(|name| find(name).unwrap()),
        ["web/web", "web/my-vpn", "web-2/my-vpn", "db/"]
    );
    assert_eq!(["web-3", "db-1", ""].map(find), [None, None, None]);
    assert!(app.component("db").port_sources["port-5432"].loopback_only);
    assert!(!app.component("web").port_sources["port-80"].loopback_only);
}

#[test]
fn services_with_common_written_data_share_a_pod() {
    let text = "services:
  web: { image: a, volumes: ['data:/www:ro', './conf:/conf:ro'], ports: ['8080:80'] }
  db: { image: a, volumes: ['./conf:/conf:ro'] }
  php_fpm: { image: a, volumes: ['data:/app'], expose: [9000], mem_limit: 512m }
volumes: { data: }";
    let app = sample(text).file("conf/a", "a").runs();
    assert_eq!(app.names(), ["web", "db"]);
    assert_eq!(app.component("web").aliases, ["php_fpm"]);
    let pod = app.pod("web");
    assert_eq!((pod.containers[1].mounts[0].volume.as_str(), pod.volumes.len(), pod.seeds.len()), ("data", 2, 1));
    assert_eq!(app.component("web").workload.resources.memory, Quantity::bytes(1536 << 20));
    sample(&text.replace("9000", "80")).file("conf/a", "a").is_refused(&["web listens on port 80, too"]);
    web("volumes: ['./data:/data'], scale: 2").is_refused(&["2 replicas cannot share"]);
}

#[test]
fn differences_in_shared_volumes_are_pointed_out() {
    let text = "services:
  web: { image: a, restart: always, volumes: ['data:/a'], depends_on: [my_part] }
  seed: { image: a, volumes: ['data:/a'] }
  my_part: { image: a, volumes: [{ type: volume, source: data, target: /a, volume: { subpath: x } }] }
volumes: { data: {} }";
    sample(text).is_refused(&["a subpath can't share files"]);
    let app = sample(&text.replace("source: data", "source: part").replace("data: {}", "data: {}, part: {}")).runs();
    let restarts: Vec<_> = app.pod("web").containers.iter().map(|container| container.restart).collect();
    assert_eq!(restarts, [Restart::Always, Restart::OnInterruption].map(Some));
    assert_eq!(app.component("web").depends_on["web"], ["my-part"]);
}

#[test]
fn a_volume_that_should_exist_is_refused() {
    let with = |keys: &str| {
        sample(&format!("services: {{ db: {{ image: a, volumes: ['data:/d'] }} }}\nvolumes: {{ data: {{ {keys} }} }}"))
    };
    for keys in [
        "name: orders",
        "external: true",
        "external: { name: old }",
        "driver: rclone",
        "driver_opts: { type: nfs, device: ':/a' }",
    ] {
        with(keys).is_refused(&["would start empty", "tombolo volume import APP/data"]);
    }
    with("driver_opts: { type: none, o: bind, device: /srv/data }").is_refused(&["'/srv/data:/d'"]);
    with("driver_opts: { type: tmpfs, device: tmpfs }").is_refused(&["'tmpfs: /d'"]);
    for keys in ["external: false", "driver: local"] {
        with(keys).runs();
    }
    let resolved =
        "name: shop\nservices: { db: { image: a, volumes: ['data:/d'] } }\nvolumes: { data: { name: shop_data } }";
    sample(resolved).runs();
}

#[test]
fn written_subfolder_of_another_services_mount_must_be_shared_or_covered() {
    let project = |mounts: &str| {
        let db = "db: { image: a, volumes: ['./src/data:/data'] }";
        sample(&format!("services: {{ web: {{ image: a, volumes: [{mounts}] }}, {db} }}")).file("src/data/a", "")
    };
    project("'./src:/app'").is_refused(&["add './src/data:/app/data' to the volumes of web", "add '/app/data'"]);
    assert_eq!(project("'./src:/app', './src/data:/app/data'").runs().names(), ["web"]);
    project("'./src:/app:ro'").is_refused(&["add './src/data:/app/data:ro' to the volumes of web"]);
    assert_eq!(project("'./src:/app:ro', './src/data:/app/data:ro'").runs().names(), ["web"]);
    for mounts in ["'./src:/app', /app/data", "'./src:/app:ro', /app/data"] {
        assert_eq!(project(mounts).runs().names().len(), 2);
    }
}

#[test]
fn folder_has_the_same_files_in_the_mount_of_its_parent() {
    let app = web("volumes: ['./src:/app', './src/data:/data:ro']").file("src/data/a", "").runs();
    let mounts = app.container("web").mounts.iter();
    let mounts: Vec<_> = mounts.map(|mount| (&*mount.path, &*mount.volume, mount.read_only)).collect();
    assert_eq!(mounts, [("/app", "app", false), ("/app/data", "app-data", false), ("/data", "app-data", true)]);

    let covered = web("volumes: ['./src:/app', /app/data, './src/data:/data:ro']").file("src/data/a", "").runs();
    assert!(matches!(covered.mounted("web", "/data"), VolumeSource::Files { .. }));
}

#[test]
fn read_only_parent_shows_what_is_written_to_its_subfolder() {
    let mounts = |options: &str| {
        let app =
            web(&format!("volumes: ['./src:/app:ro', './src/data:/data{options}']")).file("src/data/a", "").runs();
        app.container("web").mounts.clone()
    };
    let [_, inner, written] = &mounts("")[..] else { panic!("the subfolder isn't mounted in its parent") };
    assert_eq!((&*inner.path, &inner.volume, inner.read_only), ("/app/data", &written.volume, true));
    assert_eq!(mounts(":ro").len(), 2);
}

#[test]
fn times_of_files_travel_without_changing_the_pod() {
    let convert = |nanos: [u64; 2]| {
        let mut project = web("volumes: ['./src:/app']").file("src/a", "").file("src/b", "");
        let paths = project.machine.files.keys().filter(|path| path.extension().is_none());
        let times = nanos.map(|nanos| UNIX_EPOCH + Duration::from_nanos(nanos));
        project.machine.times = paths.cloned().zip(times).collect();
        let app = project.runs();
        (app.pod("web").seeds.clone(), Bundle::decode(&app.0.bundles[0]).unwrap())
    };
    let (seeds, bundle) = convert([2, 1]);
    assert_eq!(bundle.times, [((0, "/app/a".to_owned()), 2), ((0, "/app/b".to_owned()), 1)].into());
    let (touched_seeds, touched) = convert([2, 3]);
    assert_eq!(seeds, touched_seeds);
    assert!(bundle.is_equivalent_to(&touched));
}
