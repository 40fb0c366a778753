//! Each key of the Compose specification, with its effect here. A test keeps docs/reference/compose-keys.md equal to it.

use super::Effect::{Applies, Ignored, Refused};
use super::Section;

const AS_IN_COMPOSE: super::Effect = Applies("as in Compose");

#[rustfmt::skip]
pub(crate) const TABLE: &[Section] = &[
    Section { paths: &[""], rows: &[
        ("name services include networks volumes secrets configs", AS_IN_COMPOSE),
        ("version", Applies("obsolete, as in Compose")),
        ("models", Refused("run the model's server as a service")),
    ] },
    Section { paths: &["include.*"], rows: &[
        ("path env_file project_directory", Applies("for local files")),
    ] },
    Section { paths: &["services.*"], rows: &[
        ("image command entrypoint environment env_file extends profiles labels user working_dir", AS_IN_COMPOSE),
        ("init read_only shm_size tmpfs ulimits stop_grace_period stop_signal extra_hosts pids_limit", AS_IN_COMPOSE),
        ("depends_on healthcheck restart", Applies("see [order](#order-and-health)")),
        ("ports networks container_name hostname links", Applies("see [names and ports](#names-and-ports)")),
        ("volumes secrets configs", Applies("see [mounts](#mounts)")),
        ("deploy scale cpus mem_limit mem_reservation", Applies("see [resources](#resources)")),
        ("expose", Applies("services reach each other on all ports")),
        ("attach", Applies("`mesos deploy` attaches to no service. Use `mesos logs`")),
        ("build", Applies("only beside `image`, which is not built. Each deployment looks its tag up, unless `pull_policy` is `missing`")),
        ("pull_policy", Applies("`always` and `missing`. Others cause a warning")),
        ("cap_add", Applies("only Docker's default capabilities. Others are refused")),
        ("cap_drop", Applies("a container that keeps `SETUID` also keeps `KILL`")),
        ("security_opt", Applies("`no-new-privileges` always holds. A profile is refused, and `unconfined` causes a warning")),
        ("runtime", Applies("`runc`. Others are refused")),
        ("sysctls", Applies("`net.core.somaxconn` and `net.ipv4.ip_unprivileged_port_start` cause a warning. Others are refused")),
        ("network_mode", Applies("`none` and `bridge`. Others are refused")),
        ("pid ipc uts cgroup", Applies("a namespace of the host or of another container is refused")),
        ("privileged devices device_cgroup_rules", Refused("a container gets no privileges and no devices. Remove the key if the service works without it, or run the program outside the cluster")),
        ("use_api_socket", Refused("no Docker runs these containers. Remove the service, or configure it by files")),
        ("gpus", Refused("remove it, save `mesos deploy --print` as a service file, and add `gpus: N` there")),
        ("mac_address", Refused("addresses are assigned. Remove it, and use the service's name")),
        ("volumes_from", Refused("mount a named volume in both services")),
        ("pre_start", Refused("make it a service, and wait for it with `condition: service_completed_successfully`")),
        ("provider models credential_spec", Refused("only images for Linux run. Write a service with an `image`")),
        ("post_start pre_stop", Refused("run the command from the service's `entrypoint`")),
        ("cpu_count cpu_percent cpu_quota cpuset", Refused("limit the processor time with `cpus`")),
        ("blkio_config storage_opt cgroup_parent", Refused("only the agent's own limits apply. Remove it if they are enough")),
        ("dns dns_opt dns_search", Refused("names are resolved in the project, and then as on the agent. Remove it, or use `extra_hosts`")),
        ("external_links", Refused("join the other project's network")),
        ("group_add", Refused("write `user: USER:GROUP`, or add the user to the group in the image")),
        ("userns_mode isolation", Ignored("the container has the machine's users, as by default in Docker")),
        ("cpu_shares cpu_period cpu_rt_period cpu_rt_runtime", Ignored("only `cpus` and `deploy.resources` decide about the processor time")),
        ("memswap_limit mem_swappiness oom_kill_disable oom_score_adj", Ignored("the agent decides about swap, and about kills for lack of memory")),
        ("domainname", Ignored("the container has only a host name")),
        ("logging", Ignored("the output goes to files on the agent, which `mesos logs` shows")),
        ("tty stdin_open", Ignored("there is no terminal and no input, so a shell as the command ends at once. Use `mesos exec`")),
        ("platform", Ignored("the image is pulled for the agent's processor")),
        ("pull_refresh_after", Ignored("only `build`, `pull_policy: always` and `mesos deploy --pull` look for a newer image")),
        ("annotations label_file", Ignored("tasks get only the service's `labels`")),
        ("develop", Ignored("no files are watched. Deploy again after a change")),
    ] },
    Section { paths: &["services.*.extends"], rows: &[("service file", AS_IN_COMPOSE)] },
    Section { paths: &["services.*.env_file.*"], rows: &[("path required format", AS_IN_COMPOSE)] },
    Section { paths: &["services.*.ulimits.*"], rows: &[("soft hard", AS_IN_COMPOSE)] },
    Section { paths: &["services.*.depends_on.*"], rows: &[
        ("condition required", AS_IN_COMPOSE),
        ("restart", Ignored("the service keeps running when the other one is replaced")),
    ] },
    Section { paths: &["services.*.healthcheck"], rows: &[
        ("test interval timeout retries start_period disable", AS_IN_COMPOSE),
        ("start_interval", Ignored("a starting container is checked every 5 seconds, or at a shorter `interval`")),
    ] },
    Section { paths: &["services.*.deploy"], rows: &[
        ("replicas resources restart_policy update_config", AS_IN_COMPOSE),
        ("mode", Applies("`global` runs an instance on each agent, and `replicated-job` is a job")),
        ("placement", Ignored("the service may run on any agent. A service file from `mesos deploy --print` can have `constraints`")),
        ("rollback_config", Ignored("a rollout waits for healthy instances. If it fails, it reverts, unless it has stopped first and started on a volume")),
        ("endpoint_mode", Ignored("the service's name has one address, which leads to all its instances")),
        ("labels", Ignored("tasks get only the service's `labels`")),
    ] },
    Section { paths: &["services.*.deploy.update_config"], rows: &[
        ("order", Applies("the default is `start-first`, and `stop-first` with a volume. `start-first` is refused with an anonymous volume or `mode: host`")),
        ("parallelism delay failure_action monitor max_failure_ratio", Ignored("a rollout waits for healthy instances. If it fails, it reverts, unless it has stopped first and started on a volume")),
    ] },
    Section { paths: &["services.*.deploy.resources"], rows: &[("limits reservations", AS_IN_COMPOSE)] },
    Section { paths: &["services.*.deploy.resources.limits"], rows: &[
        ("cpus memory pids", AS_IN_COMPOSE),
    ] },
    Section { paths: &["services.*.deploy.resources.reservations"], rows: &[
        ("cpus memory", Applies("the request")),
        ("devices generic_resources", Refused("remove it, save `mesos deploy --print` as a service file, and add `gpus: N` there")),
    ] },
    Section { paths: &["services.*.deploy.restart_policy"], rows: &[
        ("condition max_attempts", Applies("as `restart`")),
        ("delay window", Ignored("the delay starts at one second, and doubles with each failure")),
    ] },
    Section { paths: &["services.*.ports.*"], rows: &[
        ("target published host_ip protocol mode", Applies("see [names and ports](#names-and-ports)")),
        ("name app_protocol", Applies("only notes, as in Compose")),
    ] },
    Section { paths: &["services.*.networks.*"], rows: &[
        ("aliases", Applies("in all networks of the service")),
        ("ipv4_address ipv6_address link_local_ips mac_address", Refused("addresses are assigned. Remove it, and use the service's name")),
        ("interface_name driver_opts priority gw_priority", Ignored("each service has one assigned address of IPv4")),
    ] },
    Section { paths: &["services.*.volumes.*"], rows: &[
        ("type", Applies("`volume`, `bind` and `tmpfs`. Others are refused")),
        ("source target read_only bind volume tmpfs", AS_IN_COMPOSE),
        ("consistency", Applies("mounts are always consistent")),
        ("image", Refused("copy the files into a named volume with a set-up service")),
    ] },
    Section { paths: &["services.*.volumes.*.bind"], rows: &[
        ("create_host_path", Applies("see [mounts](#mounts)")),
        ("selinux", Applies("containers have no labels of SELinux, so all can use the mount")),
        ("propagation recursive", Ignored("the container's mounts are not passed on to others")),
    ] },
    Section { paths: &["services.*.volumes.*.volume"], rows: &[
        ("subpath", AS_IN_COMPOSE),
        ("nocopy", Refused("an empty volume first gets the image's files at that path. Remove it")),
        ("labels", Ignored("only services have labels")),
    ] },
    Section { paths: &["services.*.volumes.*.tmpfs"], rows: &[("size mode", AS_IN_COMPOSE)] },
    Section { paths: &["services.*.secrets.*", "services.*.configs.*"], rows: &[
        ("source target mode", AS_IN_COMPOSE),
        ("uid gid", Ignored("the file keeps its owner, and all users in the container can read it")),
    ] },
    Section { paths: &["networks.*"], rows: &[
        ("name external", Applies("an external network is that of [another project](../run/networking.md#join-another-network), by the project's name")),
        ("attachable", Applies("other projects can always join")),
        ("driver", Applies("`bridge` and `overlay`. Others are refused")),
        ("internal", AS_IN_COMPOSE),
        ("driver_opts ipam enable_ipv4 enable_ipv6", Ignored("each service has one assigned address of IPv4")),
        ("labels", Ignored("only services have labels")),
    ] },
    Section { paths: &["volumes.*"], rows: &[
        ("name", Applies("the volume's name in the project. Other projects can't mount it")),
        ("driver driver_opts", Applies("`local`, also with `o: bind`. Others are refused")),
        ("external", Applies("the volume belongs to this project, whose services wait for `mesos volumes import`")),
        ("labels", Ignored("only services have labels")),
    ] },
    Section { paths: &["secrets.*"], rows: &[
        ("file environment external name", Applies("see [secrets](#secrets)")),
        ("driver driver_opts template_driver", Refused("take the value from a `file`, or from the `environment`")),
        ("labels", Ignored("only services have labels")),
    ] },
    Section { paths: &["configs.*"], rows: &[
        ("file environment content name", AS_IN_COMPOSE),
        ("external template_driver", Refused("take the value from a `file`, or write it as `content`")),
        ("labels", Ignored("only services have labels")),
    ] },
];
