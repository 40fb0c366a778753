//! Small images and definitions, each with what `docker run` makes of it.

use serde_json::{Value, json};

/// An image with a definition.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    /// The image's configuration.
    pub(crate) image: Value,
    /// Further keys of the definition. `HOST` stands for a folder of the agent that has a `file`.
    pub(crate) keys: &'static str,
    /// The words of the output, the task's last state, and an exit status other than 0. `*` stands for a status
    /// that depends on Docker's version.
    pub(crate) expected: &'static str,
    /// The other result of the Mesos containerizer, and its row in `docs/run/images.md`.
    pub(crate) difference: Option<(&'static str, &'static str)>,
    /// The result for a task that is not root, as those of a team are, if the case also runs as one.
    pub(crate) for_member: Option<&'static str>,
    /// Whether it is about a sandbox or a reserved volume. `expected` is then the result of the Docker containerizer.
    pub(crate) needs_mesos: bool,
}

impl Case {
    fn but(self, in_mesos: &'static str, row: &'static str) -> Self {
        let difference = Some((in_mesos, row));
        Self { difference, ..self }
    }

    fn also_for_member(self) -> Self {
        let result = self.expected;
        self.but_for_member(result)
    }

    fn but_for_member(self, result: &'static str) -> Self {
        let for_member = Some(result);
        Self { for_member, ..self }
    }

    fn needs_mesos(self) -> Self {
        let needs_mesos = true;
        Self {
            needs_mesos,
            ..self
        }
    }
}

fn case(name: &'static str, image: Value, keys: &'static str, expected: &'static str) -> Case {
    Case {
        name,
        needs_mesos: keys.contains("files:") || image.to_string().contains("MESOS_SANDBOX"),
        image,
        keys,
        expected,
        difference: None,
        for_member: None,
    }
}

/// Returns the configuration of an image with some settings, whose command is a script.
fn script(text: &str, mut settings: Value) -> Value {
    settings["Cmd"] = json!(["sh", "-c", text]);
    settings
}

fn plain(text: &str) -> Value {
    script(text, json!({}))
}

/// Returns an image whose script prepares itself, and then runs until it is stopped.
fn waiting(text: &str, settings: Value) -> Value {
    let wait = "echo ready; while :; do sleep 1000 & wait; done";
    script(&format!("{text}; {wait}"), settings)
}

/// Returns an image with a `STOPSIGNAL` that prints the signal which it gets.
fn stopped_by(signal: &str) -> Value {
    let traps = "for name in TERM QUIT INT USR1 37; do trap \"echo $name; exit\" $name; done";
    waiting(traps, json!({"StopSignal": signal}))
}

const CAPABILITIES: &str = "grep -E 'CapEff|CapBnd' /proc/self/status | cut -f 2";
const IDS: &str = "id -u; id -G; echo $HOME";

#[rustfmt::skip]
pub(crate) fn cases() -> Vec<Case> {
    let entry = || json!({"Entrypoint": ["echo", "entry"], "Cmd": ["default"]});
    let cmd = || json!({"Cmd": ["echo", "default"]});
    let user = |name: &str| script(IDS, json!({"User": name}));
    let in_folder = |text: &str, folder: &str| script(text, json!({"WorkingDir": folder}));
    let listening = || script("echo $HOST:$PORT", json!({"Env": ["HOST=0.0.0.0", "PORT=3000"]}));
    vec![
        // First, since it takes longest. An agent gives other tasks 5 seconds.
        case("time-to-stop", waiting("trap 'sleep 6; echo saved; exit' TERM", json!({})), "", "ready saved -> killed"),

        // The command.
        case("cmd", cmd(), "", "default -> finished"),
        case("list-replaces-cmd", cmd(), "command: [sh, -c, exit 7]", "-> failed 7"),
        case("empty-list", cmd(), "command: []", "default -> finished"),
        case("entrypoint-and-cmd", entry(), "", "entry default -> finished"),
        case("list-follows-entrypoint", entry(), "command: [a, b]", "entry a b -> finished"),
        case("shell-replaces-entrypoint", entry(), "command: echo shell", "shell -> finished"),
        case("own-entrypoint", entry(), "entrypoint: [echo, own]", "own -> finished"),
        case("own-entrypoint-and-list", entry(), "entrypoint: echo, command: [a, b]", "a b -> finished"),
        case("empty-entrypoint", json!({"Entrypoint": [""], "Cmd": ["echo", "cmd"]}), "", "cmd -> finished"),
        case("empty-entrypoint-and-list", json!({"Entrypoint": [""]}), "command: [echo, list]", "list -> finished"),
        case("list-alone", json!({}), "command: [printf, '(%s)', '', 'a b', $A]", "()(a b)($A) -> finished"),
        case("nothing-to-run", json!({}), "", "-> failed"),
        case("missing-program", json!({"Cmd": ["missing"]}), "", "-> failed"),
        case("path-of-image", json!({"Cmd": ["tool"], "Env": ["PATH=/opt"]}), "", "tool -> finished"),
        case("no-interpreter", json!({"Cmd": ["/no-interpreter"]}), "", "-> failed *")
            .but("script -> finished", "a script without `#!`"),
        case("many-quotes", json!({"Cmd": ["sh", "-c", "echo ${#0}", "\"".repeat(70_000)]}), "", "70000 -> finished"),

        // The working directory.
        case("no-workdir", json!({"Cmd": ["./app", "ran"]}), "", "app ran -> finished"),
        case("new-workdir", in_folder("pwd; stat -c %u:%a .", "/a/b"), "", "/a/b 0:755 -> finished"),
        case("linked-workdir", in_folder("pwd -P", "/var/run"), "", "/run -> finished"),
        case("closed-workdir", in_folder("readlink /proc/self/cwd", "/closed"), "user: app", "/closed -> finished"),
        case("workdir-in-volume", in_folder("cat ../file", "/v/new"), "volumes: [{path: /v, host: HOST}]", "host -> finished"),

        // The files of the definition.
        case("files", plain("cat $MESOS_SANDBOX/a/b"), "user: 1234, files: {path: a/b, text: own, mode: 600}", "own -> finished"),
        case("files-of-named-user", plain("cat $MESOS_SANDBOX/a"), "user: app, files: {path: a, text: own, mode: 600}", "-> failed 1")
            .but("own -> finished", "the sandbox"),
        case("mounted-file", plain("cat /etc/app.conf"),
             "files: {path: app.conf, text: own}, volumes: [{path: /etc/app.conf, host: app.conf}]", "own -> finished"),
        case("files-for-user-of-image", script("cat $MESOS_SANDBOX/a/b", json!({"User": "app"})),
             "files: {path: a/b, text: own}", "own -> finished"),
        case("files-after-root", plain("su app -c 'cat $MESOS_SANDBOX/a/b /etc/app/c'"),
             "files: [{path: a/b, text: 'own '}, {path: /etc/app/c, text: mounted}]", "own mounted -> finished").also_for_member(),

        // Variables and names.
        case("address-of-image", listening(), "network: bridge, ports: [{container: 3000}]", "0.0.0.0:3000 -> finished"),
        case("no-address", plain("echo $HOST:$PORT"), "network: bridge, ports: [{container: 3000}]", ": -> finished"),
        case("own-hostname", plain("hostname; cat /etc/hostname; echo $HOSTNAME"), "hostname: mq", "mq mq mq -> finished").also_for_member(),
        case("own-hostname-in-bridge", plain("hostname; grep -cw mq /etc/hosts"), "hostname: mq, network: bridge", "mq 1 -> finished"),
        case("variables", script("echo $A $B $PATH", json!({"Env": ["A=1=2", "B=image"]})), "env: {B: own}",
             "1=2 own /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin -> finished"),
        case("home-of-image", script("echo $HOME", json!({"Env": ["HOME=/h"]})), "", "/h -> finished"),
        case("hostname", plain("env | grep -cx HOSTNAME=$(hostname)"), "", "1 -> finished"),
        case("hostname-in-bridge", plain("env | grep -cx HOSTNAME=$(cat /etc/hostname); grep -c $(hostname) /etc/hosts"),
             "network: bridge", "1 1 -> finished"),
        case("hostname-of-image", json!({"Cmd": ["sh", "-c", "echo $HOSTNAME"], "Env": ["HOSTNAME=set"]}), "", "set -> finished"),
        case("writable-hosts", plain("echo 10.1.1.1 added >> /etc/hosts; grep -c added /etc/hosts"), "", "1 -> finished"),

        // Users.
        case("no-user", user(""), "", "0 0 10 /root -> finished"),
        case("user-by-name", user("app"), "", "1234 1234 2345 /home/app -> finished"),
        case("user-by-number", user("1234"), "", "1234 1234 2345 /home/app -> finished"),
        case("unlisted-user", user("4711"), "", "4711 0 / -> finished"),
        case("user-and-group", user("app:extra"), "", "1234 2345 /home/app -> finished"),
        case("missing-user", user("missing"), "", "-> failed"),
        case("own-user", user("nobody"), "user: app", "1234 1234 2345 /home/app -> finished"),
        case("own-numbers", user("app"), "user: '4711:4712'", "4711 4712 / -> finished"),
        case("own-root", user("app"), "user: 0", "0 0 10 /root -> finished"),
        case("own-missing-user", user(""), "user: daemon", "-> failed"),
        case("own-user-fetches", plain("stat -c %u $MESOS_SANDBOX/passwd"), "user: 4711, fetch: /etc/passwd", "4711 -> finished"),
        case("user-beside-public-file", plain("id -u"), "volumes: [{path: /f, host: /etc/passwd, read_only: true}]", "0 -> finished")
            .also_for_member(),
        case("user-beside-host-folder", plain("id -u"), "volumes: [{path: /v, host: HOST, read_only: true}]", "0 -> finished")
            .but_for_member("65534 -> finished"),
        case("root-by-number", user(""), "user: '0:2345'", "0 2345 /root -> finished").but("-> failed", "`user`"),

        // The network and other namespaces.
        case("low-port", script("httpd -p 80 && echo listens", json!({"User": "app"})), "network: bridge", "listens -> finished"),
        case("low-port-of-host", script("httpd -p 80", json!({"User": "app"})), "", "-> failed 1"),
        case("own-processes", plain("ps | grep -c '[m]esos-master'"), "", "0 -> failed 1"),
        case("signal-to-process-1", plain("trap 'echo HUP; exit 0' HUP; sleep 1000 & kill -HUP 1; wait"), "", "HUP -> finished"),
        case("first-process", plain("echo $$ $(cat /proc/1/comm) > /proc/1/fd/1; true"), "", "1 sh -> finished").also_for_member(),
        case("first-process-of-user", script("echo $$", json!({"User": "app"})), "", "1 -> finished").also_for_member(),
        case("first-process-kills-all", plain("sleep 1000 & kill -KILL -1; kill 1; wait; exit 3"), "", "-> failed 3"),
        case("init", plain("test $$ = 1"), "init: true", "-> failed 1"),
        case("shell-command", cmd(), "command: test $$ = 1", "-> finished").but("-> failed 1", "process 1"),
        case("shell-command-without-init", cmd(), "command: test $$ = 1, init: false", "-> finished"),
        case("ping", plain("ping -qc 1 127.0.0.1 | grep -c '1 packets received'"), "network: bridge", "1 -> finished").also_for_member(),
        case("forged-frames", plain("arping -qDc 1 -w 1 -I eth0 127.0.0.9 2>&1 | grep -ci 'permi'; true"), "network: bridge", "0 -> finished")
            .but_for_member("1 -> finished"),
        case("shared-memory", plain("df -k /dev/shm | grep -c ' 65536 '"), "", "1 -> finished").but("0 -> failed 1", "`/dev/shm`"),

        // The options of `docker run`.
        case("shm-size", plain("df -k /dev/shm | grep -c ' 8192 '"), "shm_size: 8", "1 -> finished").also_for_member(),
        case("ulimits", plain("ulimit -Sn; ulimit -Hn; ulimit -Hc"), "ulimits: {nofile: {soft: 500, hard: 900}, core: 0}",
             "500 900 0 -> finished").also_for_member(),
        case("tmpfs", plain("stat -c %a /new /tmp; ls /opt; cp /bin/busybox /new/true; /new/true || echo noexec"),
             "tmpfs: [/new, /tmp, /opt]", "1777 1777 noexec -> finished").also_for_member(),
        case("tmpfs-options", plain("stat -c %a:%u:%g /new; df -k /new | grep -c ' 8192 '; cp /bin/busybox /new/true; /new/true"),
             "tmpfs: {path: /new, size: 8, mode: 750, uid: 7, gid: 8, exec: true}", "750:7:8 1 -> finished"),
        case("file-in-tmpfs", script("cat /opt/a/b", json!({"User": "app"})), "tmpfs: /opt, files: {path: /opt/a/b, text: own}",
             "own -> finished").also_for_member(),
        case("read-only", plain("for it in /new /etc/hosts /tmp/new /dev/shm/new /v/new; do touch $it && echo $it; done"),
             "read_only: true, tmpfs: /tmp, volumes: [{path: /v, host: HOST}]", "/tmp/new /dev/shm/new /v/new -> finished"),
        case("read-only-image", plain("touch /new"), "read_only: true", "-> failed 1").also_for_member(),

        // The kernel.
        case("capabilities", plain(CAPABILITIES), "", "00000000a80425fb 00000000a80425fb -> finished"),
        case("capabilities-of-user", script(CAPABILITIES, json!({"User": "app"})), "", "0000000000000000 00000000a80425fb -> finished"),
        case("mount", plain("mount -t tmpfs none /opt"), "", "-> failed 1"),
        case("system-calls", plain("unshare -U true"), "", "-> failed 1"),
        case("new-privileges", plain("grep NoNewPrivs /proc/self/status"), "", "NoNewPrivs: 0 -> finished")
            .but("NoNewPrivs: 1 -> finished", "rights of root"),
        case("own-devices", plain("for it in null zero full random urandom tty; do stat -c %d /dev /dev/$it; done | uniq | wc -l"),
             "", "1 -> finished"),
        case("device-elsewhere", plain("mknod /opt/zero c 1 5; head -c 3 /opt/zero | wc -c"), "", "3 -> finished"),
        case("device-of-image", plain("head -c 3 /programs/zero | wc -c"), "", "3 -> finished"),
        case("foreign-device", plain("mknod /dev/log c 1 11; true > /dev/log"), "", "-> failed 1"),
        case("links", plain("for it in /etc/mtab /dev/fd /dev/ptmx; do readlink $it; done"), "",
             "/proc/mounts /proc/self/fd pts/ptmx -> finished"),
        case("masked-paths", plain("cat /proc/keys /proc/timer_list /proc/kcore; ls /sys/firmware /proc/acpi | grep -v :$; true"),
             "", "-> finished").also_for_member(),
        case("kernel-settings", plain("true >> /proc/sys/kernel/domainname"), "", "-> failed 1").also_for_member(),

        // The end.
        case("default-signal", stopped_by(""), "", "ready TERM -> killed"),
        case("stop-signal", stopped_by("SIGQUIT"), "", "ready QUIT -> killed"),
        case("signal-by-number", stopped_by("10"), "", "ready USR1 -> killed"),
        case("real-time-signal", stopped_by("SIGRTMIN+3"), "", "ready 37 -> killed"),
        case("main-process-alone",
             plain("mkfifo ask answer; trap 'echo > ask; cat answer; exit' TERM; \
                    (trap 'echo child' TERM; echo ready; read line < ask; echo asked > answer) & wait"),
             "", "ready asked -> killed"),
        case("ignored-signal", waiting("trap '' TERM", json!({})), "kill_grace: 100ms", "ready -> killed"),
        case("leftover-process", plain("sleep 1000 & exit 3"), "", "-> failed 3"),

        // Volumes.
        case("volume-at-mnt", plain("ls /mnt; touch $MESOS_SANDBOX/new"), "volumes: [{path: /mnt, host: HOST, read_only: true}]",
             "file -> finished"),
        case("read-only-volume", plain("touch /v/new"), "volumes: [{path: /v, host: HOST, read_only: true}]", "-> failed 1"),
        case("volume-behind-link", plain("cat /run/v/file"), "volumes: [{path: /var/run/v/, host: HOST}]", "host -> finished"),
        case("file-in-volume", plain("cat /v/a/b"), "volumes: [{path: /v/a/b, host: HOST/file}, {path: /v, host: HOST}]",
             "host -> finished"),
        case("new-host-folder", plain("ls /data; stat -c %u /data"), "volumes: [{path: /data, host: HOST/new}]", "0 -> finished"),
        case("filled-volume", waiting("trap exit TERM; cat /data/link; stat -c %u:%g:%a /data /data/inner/seed", json!({})),
             "volumes: [{path: /data, size: 10}]", "seed 1234:2345:750 1234:2345:640 ready -> killed"),
        case("volume-of-own-user", waiting("trap exit TERM; touch /opt/new; ls /opt", json!({})),
             "user: 4711, volumes: [{path: /opt, size: 10}]", "new tool ready -> killed").needs_mesos(),
        case("volume-of-image-user", waiting("trap exit TERM; stat -c %u /new", json!({"User": "app"})),
             "volumes: [{path: /new, size: 10}]", "0 ready -> killed")
            .but("1234 ready -> killed", "a new volume"),
        case("setuid-in-volume", waiting("trap exit TERM; stat -c %a /programs/setuid", json!({})),
             "volumes: [{path: /programs, size: 10}]", "4755 ready -> killed")
            .but("755 ready -> killed", "a new volume"),
    ]
}
