//! Drives a headless Chromium by the DevTools protocol. One browser can show many pages in turn.
//!
//! Screenshots are saved in the folder that the variable `SCREENSHOTS` names, if it is set.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::Part;

/// A name that the browser resolves to 127.0.0.1, for proxies.
pub const PROXY_HOST: &str = "mesos.example.com";

/// Maximum time for a response of the browser, and for a condition to become true.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Time between checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Chromium reads commands from descriptor 3, and writes to descriptor 4.
const WITH_PIPES: &str = r#"exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#;
const FLAGS: [&str; 11] = [
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--disable-background-networking",
    "--disable-component-update",
    "--hide-scrollbars",
    "--no-first-run",
    "--no-proxy-server",
    "--ignore-certificate-errors",
];
/// The widths and colour schemes in which [`Browser::check_looks`] shows a page. The default is last.
const LOOKS: [(&str, u32, bool); 4] = [
    ("narrow-dark", 390, true),
    ("narrow-light", 390, false),
    ("wide-dark", 1280, true),
    ("wide-light", 1280, false),
];

/// A browser with one tab. It confirms all dialogs, and fails the test if a script throws an
/// exception. Dropping it ends it.
pub struct Browser {
    process: Child,
    messages: Receiver<Value>,
    session: Option<Value>,
    last_id: u64,
    _profile: TempDir,
}

impl Browser {
    /// Starts a browser, 1280 pixels wide and light.
    pub fn start() -> Self {
        Self::start_by(Command::new("sh"))
    }

    /// Does the same by a command that starts `sh`, perhaps in another network.
    pub fn start_by(mut command: Command) -> Self {
        Part::Browser.require_file("chromium");
        let profile = tempfile::tempdir().unwrap();
        command
            .args(["-c", WITH_PIPES, "sh"])
            .args(FLAGS)
            .arg(format!(
                "--host-resolver-rules=MAP {PROXY_HOST} 127.0.0.1, MAP * ~NOTFOUND, \
                 EXCLUDE 127.0.0.1, EXCLUDE localhost"
            ))
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        if rustix::process::geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        let mut process = command.arg("about:blank").spawn().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        let (sender, messages) = mpsc::channel();
        thread::spawn(move || {
            for message in output.split(0).map_while(Result::ok) {
                let _ = sender.send(serde_json::from_slice(&message).unwrap_or(Value::Null));
            }
        });
        let mut browser = Self {
            process,
            messages,
            session: None,
            last_id: 0,
            _profile: profile,
        };
        let tab = browser.call("Target.createTarget", json!({"url": "about:blank"}));
        let tab = json!({"targetId": tab["targetId"], "flatten": true});
        browser.session = Some(browser.call("Target.attachToTarget", tab)["sessionId"].clone());
        browser.call("Page.enable", json!({}));
        browser.call("Runtime.enable", json!({}));
        browser.set_look(1280, false);
        browser
    }

    /// Opens a page, and waits until it has loaded.
    pub fn open(&mut self, url: &str) {
        self.call("Page.navigate", json!({"url": "about:blank"}));
        self.wait_until("location.href == 'about:blank'");
        self.call("Page.navigate", json!({"url": url}));
        self.wait_until("location.href != 'about:blank' && document.readyState == 'complete'");
    }

    /// Sets the width of the window in pixels, and the colour scheme.
    pub fn set_look(&mut self, width: u32, is_dark: bool) {
        let size = json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", size);
        let scheme = if is_dark { "dark" } else { "light" };
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.call("Emulation.setEmulatedMedia", features);
    }

    /// Returns the value of a JavaScript expression. Waits for it if it is a promise.
    pub fn eval(&mut self, expression: &str) -> Value {
        let value = self.try_eval(expression);
        value.unwrap_or_else(|error| panic!("{expression}: {error}"))
    }

    /// Waits until a JavaScript expression is truthy, also while other pages load.
    pub fn wait_until(&mut self, expression: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let value = self.try_eval(&format!("Boolean({expression})"));
            if value == Ok(Value::Bool(true)) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "{expression} stays {value:?} in:\n{}",
                self.text()
            );
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the page shows a text.
    pub fn wait_for_text(&mut self, text: &str) {
        self.wait_until(&format!(
            "document.body.innerText.includes({})",
            json!(text)
        ));
    }

    /// Returns the text that the page shows.
    pub fn text(&mut self) -> String {
        let text = self.eval("document.body.innerText");
        text.as_str().unwrap().to_owned()
    }

    /// Returns the page as its scripts have changed it.
    pub fn html(&mut self) -> String {
        let html = self.eval("document.documentElement.outerHTML");
        html.as_str().unwrap().to_owned()
    }

    /// Waits for an element that matches a CSS selector and contains a text, and clicks it.
    pub fn click(&mut self, selector: &str, text: &str) {
        self.wait_until(&format!(
            "document.readyState == 'complete' && ([...document.querySelectorAll({})]
                .find((it) => it.textContent.includes({})).click(), true)",
            json!(selector),
            json!(text)
        ));
    }

    /// Saves a picture of the whole page as `NAME.png`, if `SCREENSHOTS` is set.
    pub fn screenshot(&mut self, name: &str) {
        let Some(folder) = env::var_os("SCREENSHOTS").map(PathBuf::from) else {
            return;
        };
        self.eval("scrollTo(0, 0)");
        let size = &self.call("Page.getLayoutMetrics", json!({}))["cssContentSize"];
        let (width, height) = (&size["width"], &size["height"]);
        let clip = json!({"x": 0, "y": 0, "width": width, "height": height, "scale": 1});
        let wanted = json!({"captureBeyondViewport": true, "clip": clip});
        let picture = self.call("Page.captureScreenshot", wanted);
        let picture = STANDARD.decode(picture["data"].as_str().unwrap()).unwrap();
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(format!("{name}.png")), picture).unwrap();
    }

    /// Shows the page light and dark, wide and narrow, and takes screenshots. Asserts that it fits
    /// the window and follows the colour scheme.
    pub fn check_looks(&mut self, name: &str) {
        // The elements of a page are there before its style sheet.
        self.wait_until("document.readyState == 'complete'");
        for (look, width, is_dark) in LOOKS {
            self.set_look(width, is_dark);
            self.screenshot(&format!("{name}-{look}"));
            let excess = "document.documentElement.scrollWidth - innerWidth";
            let excess = self.eval(excess).as_i64().unwrap();
            assert!(excess <= 0, "{name}, {look}: {excess} pixels too wide");
            let red = "getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0]";
            let is_shown_dark = self.eval(&format!("{red} < 128"));
            assert_eq!(is_shown_dark, is_dark, "{name}, {look}: the background");
        }
    }

    fn try_eval(&mut self, expression: &str) -> Result<Value, Value> {
        let call = json!({"expression": expression, "returnByValue": true, "awaitPromise": true});
        let result = self.try_call("Runtime.evaluate", call)?;
        match result.get("exceptionDetails") {
            Some(details) => Err(details["exception"]["description"].clone()),
            None => Ok(result["result"]["value"].clone()),
        }
    }

    fn call(&mut self, method: &str, parameters: Value) -> Value {
        let result = self.try_call(method, parameters);
        result.unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    fn try_call(&mut self, method: &str, parameters: Value) -> Result<Value, Value> {
        let id = self.send(method, parameters);
        loop {
            let message = self.messages.recv_timeout(TIMEOUT);
            let message = message.unwrap_or_else(|error| panic!("{method}: {error}"));
            match message["method"].as_str() {
                Some("Page.javascriptDialogOpening") => {
                    self.send("Page.handleJavaScriptDialog", json!({"accept": true}));
                }
                Some("Runtime.exceptionThrown") => panic!("a script failed: {message}"),
                _ if message["id"] != id => {}
                _ => return message.get("result").cloned().ok_or(message),
            }
        }
    }

    /// Sends a command, and returns its ID.
    fn send(&mut self, method: &str, parameters: Value) -> u64 {
        self.last_id += 1;
        let mut command = json!({"id": self.last_id, "method": method, "params": parameters});
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(format!("{command}\0").as_bytes()).unwrap();
        self.last_id
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Its other processes end with it.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
