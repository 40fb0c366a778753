//! Files that may change while a daemon runs.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use runtime::Node;
use tokio::time::sleep;
use tracing::warn;

/// Time between two reads of a file.
const INTERVAL: Duration = Duration::from_secs(2);

/// Reads a value again and again, and calls `changed` with each new one. While it can't be read, the former one stays
/// in use: the log and the metric `daemon/{name}_damaged` say so. Never returns.
pub async fn reload<T: PartialEq, E: Display>(
    name: &str,
    current: &ArcSwap<T>,
    node: Node,
    read: impl Fn() -> Result<T, E>,
    changed: impl Fn(Arc<T>),
) {
    let damaged = node.metrics().gauge(&format!("daemon/{name}_damaged"));
    let mut last_error = None;
    loop {
        sleep(INTERVAL).await;
        let error = match read() {
            Ok(value) if value == **current.load() => None,
            Ok(value) => {
                let value = Arc::new(value);
                current.store(Arc::clone(&value));
                changed(value);
                None
            }
            Err(error) => Some(error.to_string()),
        };
        damaged.set(f64::from(u8::from(error.is_some())));
        if let Some(reason) = error.as_ref().filter(|_| error != last_error) {
            warn!(reason, "still using the former {name}");
        }
        last_error = error;
    }
}
