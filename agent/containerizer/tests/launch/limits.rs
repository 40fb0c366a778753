//! Limits that the kernel enforces, in cgroups of this machine.

use super::*;

pub(crate) fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Runtime::new().unwrap()
}

#[tokio::test]
async fn a_sandbox_is_measured_without_a_quota_too() {
    let mut options = isolators("disk/du");
    options.enforce_disk_quota = false;
    let fixture = Fixture::with(launcher_dir(), options);
    let config = fixture.config("c", "head -c 2m /dev/zero > file; sleep 1000");
    let (containerizer, id) = (&fixture.containerizer, [config.container_id.clone()]);
    containerizer.launch(config).await.unwrap();
    let used = async || containerizer.usage(&id).await.unwrap()["c"].disk_used_bytes;
    while used().await < Some(2 * MEGABYTE) {}
    let ended = containerizer.destroy(&id[0]).await.unwrap();
    assert_eq!(ended.unwrap().limitation, None);
}

#[test]
fn cgroups_need_their_launcher() {
    let mut options = Fixture::new().options.clone();
    options.isolators = isolators("cgroups/mem");
    options.isolators.launcher = Some(Launcher::Posix);
    let error = MesosContainerizer::new(options).unwrap_err().to_string();
    assert!(error.contains("--launcher=linux"), "{error}");
}

#[tokio::test]
async fn a_seccomp_profile_limits_the_system_calls() {
    const PROFILE: &str = r#"{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
        {"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 95}]}"#;
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("no-folders"), PROFILE).unwrap();
    let mut options = isolators("linux/seccomp");
    options.seccomp_config_dir = folder.path().to_owned();
    options.seccomp_profile_name = Some("no-folders".to_owned());
    let fixture = Fixture::with(launcher_dir(), options);
    let command = "mkdir a 2>&1 | grep -o 'Operation not supported'; echo > b && ls";
    let (_, output) = fixture.run(fixture.config("c", command)).await;
    assert_eq!(output, "Operation not supported\nb\nstderr\nstdout\n");
}
