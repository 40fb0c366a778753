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
    assert_eq!(case.translation().mounts[0], "mount ./conf: uploaded (web)");
}

#[test]
fn a_written_path_is_the_same_volume_whether_it_exists_or_not() {
    let volume = json!([{"path": "/a", "name": DATA}]);
    for source in [
        "./data",
        "./data/",
        "../shop/x/../data",
        "/home/ann/shop/data",
    ] {
        let case = mounted(&format!("'{source}:/a'"));
        assert_eq!(volumes_and_files(&case), (volume.clone(), Value::Null));
        let upload = json!([{"path": "/a", "from": "./data", "keep": true}]);
        assert_eq!(
            volumes_and_files(&case.with("data/a", "")),
            (volume.clone(), upload)
        );
    }
    let file = mounted("./data:/a").with("data", "text");
    assert_eq!(
        volumes_and_files(&file).0,
        json!([{"path": "/a", "name": DATA, "subpath": "data"}])
    );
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
    let later = |volumes: &str, existing: &str| {
        let mut case = mounted(volumes).with("data/db/a", "");
        case.destination.volumes.insert(existing.to_owned());
        case
    };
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
        "volumes[0] doesn't show the data of a path below it",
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
