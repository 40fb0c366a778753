//! Java and Node find their limits in an image. `cgroups_2.rs` repeats this with the other version of cgroups.

use std::fs;
use std::path::{Path, PathBuf};

use containerizer::{ContainerConfig, Containerizer as _};
use serde_json::json;
use tests::Part;
use tests::images::TestImage;

use crate::root::limits::limited;
use crate::{MEGABYTE, resources};

const JAVA: &str = "/usr/bin/java";
const NODE: &str = "/usr/bin/node";

/// Prints the memory limit in the way in which runtimes find it.
const READ_LIMIT: &str = "cat /sys/fs/cgroup/memory/memory.limit_in_bytes 2> /dev/null || \
                          cat /sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)/memory.max";

/// Returns the files that both runtimes need to start, without their shared libraries.
pub(crate) fn files() -> Vec<PathBuf> {
    Part::Containers.require_file(JAVA);
    Part::Containers.require_file(NODE);
    let [java, node] = [JAVA, NODE].map(|it| fs::canonicalize(it).unwrap());
    let folder = java.ancestors().nth(2).unwrap().join("lib");
    let names =
        "jvm.cfg modules libjava.so libjimage.so libjli.so server/libjvm.so server/classes.jsa";
    let others = names.split(' ').map(|name| folder.join(name));
    [java, node].into_iter().chain(others).collect()
}

/// Links the usual names of the runtimes below `root` to the first two [`files`].
pub(crate) fn link_programs(root: &Path, files: &[PathBuf]) {
    for (name, file) in [JAVA, NODE].into_iter().zip(files) {
        if Path::new(name) != file {
            std::os::unix::fs::symlink(file, root.join(&name[1..])).unwrap();
        }
    }
}

#[tokio::test]
async fn java_and_node_see_the_limits_of_their_container() {
    let mut fixture = limited("cgroups/cpu,cgroups/mem,filesystem/linux");
    let files = files();
    fixture.provide_images(None);
    TestImage::busybox().save(&fixture.path("registry"), "app");
    let image = json!({"image": {"type": "DOCKER", "docker": {"name": "app"}}});
    let mut limits = resources("cpus:1;mem:512");
    limits.cpus_limit = Some(1.0);

    // Debian's Java has links into `/etc`.
    let folders = ["/usr", "/lib", "/lib64", "/etc"]
        .into_iter()
        .filter(|it| Path::new(it).exists());
    let volumes = folders.map(|it| json!({"host_path": it, "container_path": it, "mode": "RO"}));
    let command = format!(
        "{} -Xint -Xlog:gc+init,os+container=trace -version 2>&1; {} -p 'process.constrainedMemory() / 2 ** 20 + \" MB\"'",
        files[0].display(),
        files[1].display()
    );
    let fields = json!({"mesos": image, "volumes": Vec::from_iter(volumes)});
    let config = ContainerConfig {
        resources: limits.clone(),
        ..fixture.with_container("runtimes", &command, fields)
    };
    let (_, output) = fixture.run(config).await;
    for expected in [
        "Heap Max Capacity: 128M",
        "CPU Quota is: 100000",
        " 1 available",
        "\n512 MB\n",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }

    // The tasks of a group see the limits that hold for them.
    let pod = ContainerConfig {
        resources: limits,
        ..fixture.with_container("pod", "sleep 1000", json!({"mesos": image}))
    };
    fixture.containerizer.launch(pod).await.unwrap();
    for (name, fields, megabytes) in [
        ("inside", json!({}), 512),
        ("sharing", json!({"mesos": image}), 512),
        (
            "separate",
            json!({"mesos": image, "linux_info": {"share_cgroups": false}}),
            64,
        ),
    ] {
        let config = ContainerConfig {
            directory: fixture.sandbox("pod").join("containers").join(name),
            ..fixture.with_container(&format!("pod.{name}"), READ_LIMIT, fields)
        };
        let expected = format!("{}\n", megabytes * MEGABYTE);
        assert_eq!(fixture.run(config).await.1, expected, "{name}");
    }
    fixture.containerizer.destroy(&"pod".into()).await.unwrap();
}
