//! Values for the tests of this folder.

use agent_network::NetworkId;
use extensions::networks::List;
use serde_json::json;

/// Returns a list in which `db` has an instance on each of two machines, and `web` none.
pub(crate) fn list() -> List {
    let key = |digit: &str| format!("{}=", digit.repeat(43));
    let db = json!({"address": "10.232.0.2", "instances": ["10.232.1.1", "10.232.1.2"]});
    let list = json!({
        "subnet": "10.232.0.0/16", "port": 61001,
        "services": {"db": db, "postgres": db, "web": {"address": "10.232.0.3", "instances": []}},
        "machines": {
            "10.0.0.1": {"key": key("A"), "members": {"db.1": "10.232.1.1"}},
            "10.0.0.2": {"key": key("E"), "members": {"db.2": "10.232.1.2", "job": "10.232.1.3"}},
        },
    });
    serde_json::from_value(list).unwrap()
}

pub(crate) fn id(framework: &str, group: &str) -> NetworkId {
    NetworkId {
        framework: framework.into(),
        group: group.parse().unwrap(),
    }
}
