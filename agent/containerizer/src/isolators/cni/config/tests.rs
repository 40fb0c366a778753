use std::os::unix::fs::symlink;

use messages::json::from_value;

use super::*;

/// Finds the network `net` among files with these texts, on an agent with a few plugins.
fn found(files: &[String], mut request: Value) -> Result<Vec<Stage>, String> {
    let [configs, plugins] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    for (number, text) in files.iter().enumerate() {
        fs::write(configs.path().join(number.to_string()), text).unwrap();
    }
    for name in ["bridge", "host-local", "portmap", "calico", "calico-ipam"] {
        symlink("/bin/sh", plugins.path().join(name)).unwrap();
    }
    request["name"] = json!("net");
    let request = from_value(&request).unwrap();
    find(configs.path(), &[plugins.path().into()], &request).map(|it| it.stages)
}

fn inputs(config: &Value, request: Value) -> Vec<Value> {
    let stages = found(&[config.to_string()], request).unwrap().into_iter();
    let input = |stage| match stage {
        Stage::Plugin(input) => Value::Object(input),
        Stage::PortMapper(_) => json!("port mapper"),
    };
    stages.map(input).collect()
}

#[test]
fn a_single_plugin_gets_its_configuration_and_the_network_info() {
    let mut config = json!({"name": "net", "type": "bridge", "own": [1], "args": {"site": true}});
    let labels = json!({"labels": [{"key": "app", "value": "shop"}]});
    let given = inputs(&config, json!({ "labels": labels }));
    config["args"][MESOS_ARGS] = json!({"network_info": {"name": "net", "labels": labels}});
    assert_eq!(given, [config]);
}

#[test]
fn the_plugins_of_a_list_get_its_name_and_version_and_what_they_are_capable_of() {
    let config = json!({"name": "net", "cniVersion": "0.3.1", "cniVersions": ["1.1.0", "0.4.0", "9.0.0"], "plugins": [
        {"type": "calico", "ipam": {"type": "calico-ipam"}, "capabilities": {"portMappings": false}},
        {"type": "portmap", "snat": true, "capabilities": {"portMappings": true, "ips": true}},
    ]});
    let request = json!({
        "port_mappings": [{"host_port": 31000, "container_port": 80, "protocol": "UDP"}],
        "ip_addresses": [{"ip_address": "10.0.0.7"}, {"protocol": "IPv6"}],
    });
    let given = inputs(&config, request);
    for input in &given {
        assert!(input["name"] == "net" && input["cniVersion"] == "1.1.0");
        assert_eq!(input.get("capabilities"), None);
    }
    assert_eq!(given[0].get("runtimeConfig"), None);
    assert_eq!(given[0]["args"]["cni"], json!({"ips": ["10.0.0.7"]}));
    let mapping = json!({"hostPort": 31000, "containerPort": 80, "protocol": "udp"});
    let expected = json!({"portMappings": [mapping], "ips": ["10.0.0.7"]});
    assert_eq!(given[1]["runtimeConfig"], expected);
}

#[test]
fn a_list_continues_in_the_folder_with_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, config: Value| {
        let path = folder.path().join(name);
        fs::write(&path, config.to_string()).unwrap();
        path
    };
    fs::create_dir(folder.path().join("net")).unwrap();
    for name in ["b.conf", "a.conf", "c.txt"] {
        write(&format!("net/{name}"), json!({"type": name}));
    }
    let [own, a, b] = ["own", "a.conf", "b.conf"].map(|name| json!({"type": name}));
    for (mut config, expected) in [
        (json!({}), json!([a, b])),
        (json!({"plugins": [own]}), json!([own, a, b])),
        (
            json!({"plugins": [own], "loadOnlyInlinedPlugins": true}),
            json!([own]),
        ),
        (own.clone(), Value::Null),
    ] {
        config["name"] = json!("net");
        let (_, config) = read_network(folder.path(), &write("file", config)).unwrap();
        assert_eq!(Value::Object(config)["plugins"], expected);
    }
}

#[test]
fn apaches_port_mapper_is_built_in() {
    let config = json!({
        "name": "net", "cniVersion": "0.3.0", "type": "mesos-cni-port-mapper", "chain": "M-DCOS",
        "delegate": {"type": "bridge", "ipam": {"type": "host-local"}},
    });
    let delegate = json!({
        "name": "net", "type": "bridge", "ipam": {"type": "host-local"},
        "args": {"org.apache.mesos": {"network_info": {"name": "net"}}},
    });
    assert_eq!(inputs(&config, json!({})), [delegate, json!("port mapper")]);
}

#[test]
fn the_first_file_with_the_name_counts_however_it_was_saved() {
    let first = "\u{feff}{\r\n\"name\": \"net\",\r\n\"type\": \"bridge\"}\r\n";
    let files = ["kind: Config", first, r#"{"name": "net"}"#].map(str::to_owned);
    assert_eq!(found(&files, json!({})).unwrap().len(), 1);
}

#[test]
fn errors_name_the_cause() {
    let files = [r#"{"name": "other"}"#, r#"{"name": "net",}"#].map(str::to_owned);
    let error = found(&files, json!({})).unwrap_err();
    assert!(error.contains("choose one of other; '"), "{error}");
    assert!(error.contains("/1' is ignored: it is not JSON"), "{error}");
    let refuses = |mut config: Value, request, words| {
        config["name"] = json!("net");
        let error = found(&[config.to_string()], request).unwrap_err();
        assert!(error.contains(words), "{error}");
    };
    for (config, words) in [
        (json!({}), "no 'type'"),
        (json!({"plugins": []}), "'plugins' must be"),
        (json!({"type": "weave"}), "'weave' is not in"),
        (json!({"type": "/bin/sh"}), "'/bin/sh' is not in"),
        (
            json!({"type": "bridge", "ipam": {"type": "dhcp"}}),
            "'dhcp' is not in",
        ),
        (json!({"type": "bridge", "args": 1}), "'args' must be"),
        (
            json!({"type": "bridge", "args": {"org.apache.mesos": {}}}),
            "remove it",
        ),
        (json!({"type": port_mapper::NAME}), "'chain'"),
        (
            json!({"type": port_mapper::NAME, "chain": "C"}),
            "'delegate'",
        ),
    ] {
        refuses(config, json!({}), words);
    }
    for (request, words) in [
        (
            json!({"ip_addresses": [{"ip_address": "web"}]}),
            "not an IP address",
        ),
        (
            json!({"ip_addresses": [{"ip_address": "10.0.0.7/33"}]}),
            "not an IP address",
        ),
        (
            json!({"port_mappings": [{"host_port": 0, "container_port": 1}]}),
            "1 to 65535",
        ),
        (
            json!({"port_mappings": [{"host_port": 1, "container_port": 1, "protocol": "x"}]}),
            "'x'",
        ),
    ] {
        refuses(json!({"type": "bridge"}), request, words);
    }
}
