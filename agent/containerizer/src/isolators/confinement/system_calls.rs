//! The seccomp filter of confined images. It refuses the system calls that Docker's default profile refuses, and all
//! that are newer than this list.

use std::collections::BTreeMap;
use std::str::FromStr as _;

use launch::Instruction;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, TargetArch,
};
use syscalls::Sysno;

use crate::isolator::IsolatorError;
use crate::isolators::seccomp::{instructions, new_calls};

/// The calls that fail with EPERM. Not every kind of processor has all of them.
const REFUSED: [&str; 8] = [
    // Mounts and namespaces.
    "fsconfig fsmount fsopen fspick mount mount_setattr move_mount open_by_handle_at open_tree pivot_root setdomainname \
     sethostname setns umount umount2 unshare",
    // The kernel and its modules.
    "bpf delete_module finit_module init_module kexec_file_load kexec_load perf_event_open reboot syslog",
    // The machine's clock, disks and hardware.
    "acct clock_settime clock_settime64 fanotify_init ioperm iopl quotactl quotactl_fd settimeofday stime swapoff swapon \
     vhangup",
    // Keyrings, which all containers would share.
    "add_key keyctl request_key",
    // Other processes.
    "kcmp pidfd_getfd process_madvise",
    // The placement of memory.
    "get_mempolicy mbind migrate_pages move_pages set_mempolicy set_mempolicy_home_node",
    // Interfaces through which the kernel was often attacked.
    "io_uring_enter io_uring_register io_uring_setup userfaultfd",
    // Obsolete ones.
    "_sysctl afs_syscall create_module get_kernel_syms getpmsg lookup_dcookie nfsservctl putpmsg query_module security \
     sysfs tuxcall uselib ustat vserver",
];

/// The allowed calls among those since Linux 5.1. Others fail with ENOSYS, so that programs fall back to older ones.
/// That includes `clone3`, whose flags a filter can't read.
const ALLOWED_NEW: &str = "cachestat close_range epoll_pwait2 faccessat2 fchmodat2 futex_requeue futex_wait futex_waitv \
    futex_wake landlock_add_rule landlock_create_ruleset landlock_restrict_self map_shadow_stack memfd_secret mseal \
    openat2 pidfd_open pidfd_send_signal process_mrelease";

/// The flags of `clone` that create namespaces.
const NAMESPACES: [libc::c_int; 7] = [
    libc::CLONE_NEWCGROUP,
    libc::CLONE_NEWIPC,
    libc::CLONE_NEWNET,
    libc::CLONE_NEWNS,
    libc::CLONE_NEWPID,
    libc::CLONE_NEWUSER,
    libc::CLONE_NEWUTS,
];

/// The allowed arguments of `personality`: Linux with 64 or 32 bits, each also with an old version number, and the query.
const PERSONALITIES: [u32; 5] = [0, 0x8, 0x2_0000, 0x2_0008, u32::MAX];

/// The refused families of sockets: those to the machine's hypervisor and to the kernel's ciphers, and obsolete ones.
const FAMILIES: [libc::c_int; 9] = [
    libc::AF_ALG,
    libc::AF_CAIF,
    libc::AF_DECnet,
    libc::AF_ECONET,
    libc::AF_IRDA,
    libc::AF_ISDN,
    libc::AF_ATMSVC,
    libc::AF_VSOCK,
    libc::AF_WANPIPE,
];

/// The latest family that this list knows, `AF_MCTP`. Later ones are refused.
const LAST_FAMILY: u32 = 45;

/// Returns the filter for this kind of processor.
pub(super) fn filter() -> Result<Vec<Instruction>, IsolatorError> {
    let program =
        compile().map_err(|error| format!("cannot filter the image's system calls: {error}"));
    Ok(instructions(&program.map_err(IsolatorError::Invalid)?))
}

fn numbers(names: &str) -> impl Iterator<Item = i64> {
    let calls = names
        .split_whitespace()
        .filter_map(|name| Sysno::from_str(name).ok());
    calls.map(|call| call.id().into())
}

fn compile() -> Result<BpfProgram, BackendError> {
    // The kernel reads only the lower half of these arguments.
    let first = |operator, value: u32| {
        SeccompCondition::new(0, SeccompCmpArgLen::Dword, operator, value.into())
    };
    let has_flag = |flag: libc::c_int| {
        let flag = flag.cast_unsigned();
        SeccompRule::new(vec![first(SeccompCmpOp::MaskedEq(flag.into()), flag)?])
    };
    let is_family = |family: libc::c_int| {
        SeccompRule::new(vec![first(SeccompCmpOp::Eq, family.cast_unsigned())?])
    };
    let is_later = SeccompRule::new(vec![first(SeccompCmpOp::Gt, LAST_FAMILY)?]);
    let is_other = PERSONALITIES.map(|it| first(SeccompCmpOp::Ne, it));
    let is_other = SeccompRule::new(is_other.into_iter().collect::<Result<_, _>>()?);
    let mut refused = BTreeMap::from_iter(
        REFUSED
            .into_iter()
            .flat_map(numbers)
            .map(|it| (it, Vec::new())),
    );
    for (call, rules) in [
        (Sysno::clone, Vec::from(NAMESPACES.map(has_flag))),
        (
            Sysno::socket,
            FAMILIES
                .map(is_family)
                .into_iter()
                .chain([is_later])
                .collect(),
        ),
        (Sysno::personality, vec![is_other]),
    ] {
        refused.insert(
            call.id().into(),
            rules.into_iter().collect::<Result<_, _>>()?,
        );
    }
    let known = refused.keys().copied().chain(numbers(ALLOWED_NEW));
    let start = new_calls::hide(i32::MAX.into(), known);
    let (processor, error) = (
        TargetArch::try_from(std::env::consts::ARCH)?,
        libc::EPERM.cast_unsigned(),
    );
    let rest = SeccompFilter::new(
        refused,
        SeccompAction::Allow,
        SeccompAction::Errno(error),
        processor,
    )?;
    Ok([start, rest.try_into()?].concat())
}

#[cfg(test)]
mod tests {
    use nix::sched::{CloneFlags, unshare};
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};

    use super::*;

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn all_names_are_calls() {
        let names = REFUSED
            .into_iter()
            .chain([ALLOWED_NEW])
            .flat_map(str::split_whitespace);
        let unknown = Vec::from_iter(names.filter(|it| Sysno::from_str(it).is_err()));
        assert_eq!(unknown, ["umount", "clock_settime64", "stime"]);
    }

    #[test]
    fn a_filtered_thread_starts_others_but_leaves_no_namespace() {
        let filtered = std::thread::spawn(|| {
            seccompiler::apply_filter(&compile().unwrap()).unwrap();
            std::thread::spawn(|| ()).join().unwrap();
            let open =
                |family| socket(family, SockType::Stream, SockFlag::SOCK_CLOEXEC, None).err();
            let errors = [open(AddressFamily::Inet), open(AddressFamily::Vsock)];
            (errors, unshare(CloneFlags::CLONE_FS).err())
        });
        let refused = Some(nix::Error::EPERM);
        assert_eq!(filtered.join().unwrap(), ([None, refused], refused));
    }
}
