use serde_json::{Value, json};

use super::{Case, assert_has};

/// The volumes of `./data` and `./data/db`. Stored data is found by these names.
const DATA: &str = "data-c2bbd0a0";
const DATA_DB: &str = "data-db-7cbaca2e";

fn mounted(volumes: &str) -> Case {
    let case = Case::web(&format!("volumes: [{volumes}]"));
    case.with("conf/a.conf", "a")
        .with("empty", "/")
        .with("/home/ann/own", "b")
}

/// Returns a project whose group has a volume already.
fn later(volumes: &str, existing: &str) -> Case {
    let mut case = mounted(volumes);
    case.destination.volumes = Some([existing.to_owned()].into());
    case
}

fn volumes_and_files(case: &Case) -> (Value, Value) {
    let mut web = case.definition("web");
    (web["volumes"].take(), web["files"].take())
}

#[test]
fn a_path_that_nobody_writes_is_uploaded() {
    let case = mounted("./conf:/a:ro, /home/ann/shop/conf/a.conf:/b:ro, ~/own:/c:ro");
    let expected = json!([
        {"path": "/a", "from": "./conf", "upload": true, "read_only": true},
        {"path": "/b", "from": "./conf/a.conf", "read_only": true},
        {"path": "/c", "from": "/home/ann/own", "read_only": true},
    ]);
    assert_eq!(volumes_and_files(&case), (Value::Null, expected));
    assert_eq!(
        case.translation().summary[0],
        "mount ./conf: uploaded (web)"
    );
}

#[test]
fn each_spelling_of_a_written_path_is_the_same_volume() {
    for source in [
        "./data",
        "./data/",
        "../shop/x/../data",
        "/home/ann/shop/data",
    ] {
        let case = mounted(&format!("'{source}:/a'"));
        assert_eq!(
            volumes_and_files(&case),
            (json!([{"path": "/a", "name": DATA}]), Value::Null)
        );
    }
}

#[test]
fn a_volume_that_began_empty_never_gets_an_upload() {
    let case = later("./data:/a", DATA).with("data/PG_VERSION", "16");
    assert_eq!(
        volumes_and_files(&case),
        (json!([{"path": "/a", "name": DATA}]), Value::Null)
    );
    assert_has(&case.warnings(), "volumes[0] is not uploaded");
}

#[test]
fn an_uploaded_folder_or_file_keeps_its_volume_in_a_checkout_without_it() {
    let upload = json!([{"path": "/a", "from": "./data", "keep": true}]);
    for (local, suffix, subpath) in [("data/a", "upload", None), ("data", "file", Some("data"))] {
        let name = format!("{DATA}-{suffix}");
        let (first, files) = volumes_and_files(&mounted("./data:/a").with(local, "text"));
        assert_eq!(
            (&first[0]["name"], &first[0]["subpath"], &files),
            (&json!(name), &json!(subpath), &upload)
        );
        let again = later("./data:/a", &name).with(local, "other");
        assert_eq!(volumes_and_files(&again), (first.clone(), files));
        assert_eq!(
            volumes_and_files(&later("./data:/a", &name)),
            (first, Value::Null)
        );
    }
}

#[test]
fn a_file_does_not_become_a_folder() {
    assert_has(
        &later("./a.conf:/a.conf", DATA).mistakes(),
        "names a file that doesn't exist",
    );
    assert_has(
        &mounted("/srv/a.conf:/a.conf").mistakes(),
        "names a file outside the project",
    );
    assert_eq!(
        volumes_and_files(&mounted("/etc/hosts:/a")).0[0]["host"],
        "/etc/hosts"
    );
}

#[test]
fn a_renamed_service_does_not_start_beside_the_old_one() {
    let mut case = later("./data:/a", DATA);
    case.destination
        .held_volumes
        .insert(DATA.to_owned(), "team/shop/old".to_owned());
    assert_has(&case.mistakes(), "Run `mesos remove team/shop/old` first");
    case.destination.services.insert("team/shop/web".to_owned());
    assert_eq!(case.warnings(), "");
}

#[test]
fn nested_paths_share_a_volume_if_one_is_written() {
    for (outer, inner) in [("ro", "rw"), ("rw", "ro"), ("rw", "rw")] {
        let (volumes, _) = volumes_and_files(&mounted(&format!(
            "./data:/a:{outer}, ./data/db:/b:{inner}"
        )));
        let names = json!([
            volumes[0]["name"],
            volumes[1]["name"],
            volumes[1]["subpath"]
        ]);
        assert_eq!(names, json!([DATA, DATA, "db"]));
    }
}

#[test]
fn a_path_keeps_its_volume_when_the_file_changes() {
    assert_eq!(
        volumes_and_files(&later("./data:/a:ro", DATA)).0[0]["name"],
        DATA
    );
    let without_outer = volumes_and_files(&later("./data/db:/b", DATA)).0;
    assert_eq!(
        without_outer,
        json!([{"path": "/b", "name": DATA, "subpath": "db"}])
    );
    let with_outer = later("./data:/a, ./data/db:/b", DATA_DB);
    assert_eq!(
        volumes_and_files(&with_outer).0[1],
        json!({"path": "/b", "name": DATA_DB})
    );
    assert_has(
        &with_outer.warnings(),
        "volumes[0] won't contain the data of a mounted path below it",
    );
    assert_has(
        &later("./other:/a", DATA).warnings(),
        &format!("mounts the volume {DATA}"),
    );
}

#[test]
fn an_absolute_path_is_the_agents_unless_it_is_data() {
    let case = mounted(
        "/etc/localtime:/a, /srv/media:/b:ro, /srv/data:/c, {type: bind, source: /mnt/x, target: /d, bind: {create_host_path: false}}",
    );
    let (volumes, _) = volumes_and_files(&case);
    assert_eq!(
        volumes[0],
        json!({"path": "/a", "host": "/etc/localtime", "read_only": true})
    );
    assert_eq!(
        volumes[1],
        json!({"path": "/b", "host": "/srv/media", "read_only": true})
    );
    assert_has(volumes[2]["name"].as_str().unwrap(), "srv-data-");
    assert_eq!(volumes[3], json!({"path": "/d", "host": "/mnt/x"}));
    assert_has(
        &case.warnings(),
        "volumes[2] becomes a volume that starts empty",
    );
}

#[test]
fn named_and_anonymous_volumes_need_no_size() {
    let case = Case::new(
        "volumes: {db: , old: {name: shop_kept}, nas: {driver_opts: {type: none, o: bind, device: /mnt/nas}}}
services: {web: {image: a, volumes: ['db:/a', /b, 'old:/c:ro', 'nas:/d', './a.conf:/e.conf:ro']}}",
    );
    let (volumes, _) = volumes_and_files(&case);
    let expected = [
        json!({"path": "/a", "name": "db"}),
        json!({"path": "/b"}),
        json!({"path": "/c", "name": "kept", "read_only": true}),
        json!({"path": "/d", "host": "/mnt/nas"}),
    ];
    assert_eq!(volumes.as_array().unwrap()[..4], expected);
    assert_has(
        &case.warnings(),
        "volumes[4] names a file that doesn't exist",
    );
}
