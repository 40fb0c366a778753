//! System calls that are newer than a profile.
//!
//! The C library tries calls such as `clone3` and `faccessat2` first, and takes older ones only after ENOSYS. So
//! those that a profile can't know fail with that error, whatever its default action is. Docker does the same.

use seccompiler::{BpfProgram, sock_filter};

/// Number of the first system call of Linux 5.1. It is the same for all kinds of processors, as are later ones.
const FIRST_OF_LINUX_5: i64 = 424;

// Operations of instructions, with their names in `linux/bpf_common.h`.
const LOAD: u16 = 0x20; // BPF_LD | BPF_W | BPF_ABS
const JUMP_IF_EQUAL: u16 = 0x15; // BPF_JMP | BPF_JEQ | BPF_K
const JUMP_IF_AT_LEAST: u16 = 0x35; // BPF_JMP | BPF_JGE | BPF_K
const RETURN: u16 = 0x06; // BPF_RET | BPF_K

/// Offset of the call's number in `struct seccomp_data`.
const NUMBER_OFFSET: u32 = 0;

/// Returns the start of a program, which answers ENOSYS to new calls unless they have `rules`, and goes on with
/// the next instruction for all others. `last` is the highest number that the profile names.
pub(in crate::isolators) fn hide(last: i64, rules: impl Iterator<Item = i64>) -> BpfProgram {
    let first = FIRST_OF_LINUX_5.min(last + 1);
    // Far fewer calls are that new than a jump can skip.
    let exempt = rules.filter(|number| *number >= first);
    let exempt: Vec<_> = exempt.take(usize::from(u8::MAX) - 1).collect();
    let to_end = |exempt_after: usize| (exempt_after + 1) as u8;
    let instruction = |code, jt, jf, k| sock_filter { code, jt, jf, k };
    let mut program = vec![
        instruction(LOAD, 0, 0, NUMBER_OFFSET),
        instruction(JUMP_IF_AT_LEAST, 0, to_end(exempt.len()), first as u32),
    ];
    for (after, number) in exempt.iter().enumerate().rev() {
        program.push(instruction(JUMP_IF_EQUAL, to_end(after), 0, *number as u32));
    }
    let not_implemented = libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned();
    program.push(instruction(RETURN, 0, 0, not_implemented));
    program
}
