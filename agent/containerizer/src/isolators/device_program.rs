//! The rules for devices as a program for the kernel. Version 2 of cgroups has no file for them.
//!
//! The kernel runs the program when a container opens or creates a device. Register 1 points to three numbers:
//! the access in the upper half and the kind of device in the lower half of the first one, then the major and the
//! minor number of the device. The result in register 0 is 1 to allow the access.

use std::ffi::{c_char, c_int, c_long};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::path::Path;

use super::device_rule::{Access, Kind, Rule};

// Operations of instructions, with their names in `linux/bpf.h`. `BY` means a constant operand.
const LOAD: u8 = 0x61; // BPF_LDX | BPF_MEM | BPF_W
const COPY: u8 = 0xbc; // BPF_ALU | BPF_MOV | BPF_X
const SET: u8 = 0xb7; // BPF_ALU64 | BPF_MOV | BPF_K
const AND_BY: u8 = 0x54; // BPF_ALU | BPF_AND | BPF_K
const SHIFT_RIGHT_BY: u8 = 0x74; // BPF_ALU | BPF_RSH | BPF_K
const JUMP_UNLESS_EQUAL: u8 = 0x55; // BPF_JMP | BPF_JNE | BPF_K
const EXIT: u8 = 0x95; // BPF_JMP | BPF_EXIT

// Registers.
const RESULT: u8 = 0;
const INPUT: u8 = 1;
const KIND: u8 = 2;
const ACCESS: u8 = 3;
const MAJOR: u8 = 4;
const MINOR: u8 = 5;

/// Number of instructions of a rule after its comparisons.
const REST: usize = 5;

/// Encodes an instruction with a target register, a source register, an offset and a constant.
const fn encode(operation: u8, target: u8, source: u8, offset: u16, constant: u32) -> u64 {
    (operation as u64)
        | ((target | source << 4) as u64) << 8
        | (offset as u64) << 16
        | (constant as u64) << 32
}

const fn access_bits(access: Access) -> u32 {
    access.create as u32 | (access.read as u32) << 1 | (access.write as u32) << 2
}

/// Returns a program that allows what one of the rules allows.
fn compile(rules: &[Rule]) -> Vec<u64> {
    let mut program = vec![
        encode(LOAD, KIND, INPUT, 0, 0),
        encode(LOAD, MAJOR, INPUT, 4, 0),
        encode(LOAD, MINOR, INPUT, 8, 0),
        encode(COPY, ACCESS, KIND, 0, 0),
        encode(AND_BY, KIND, 0, 0, 0xffff),
        encode(SHIFT_RIGHT_BY, ACCESS, 0, 0, 16),
    ];
    for rule in rules {
        let kind = match rule.kind {
            Kind::Block => 1,
            Kind::Character => 2,
        };
        let expected = [(KIND, Some(kind)), (MAJOR, rule.major), (MINOR, rule.minor)];
        let expected = expected
            .iter()
            .filter_map(|(register, value)| Some((*register, (*value)?)));
        let expected: Vec<_> = expected.collect();
        for (index, (register, value)) in expected.iter().enumerate() {
            // To the next rule. There are three comparisons at most.
            let distance = (expected.len() - index - 1 + REST) as u16;
            program.push(encode(JUMP_UNLESS_EQUAL, *register, 0, distance, *value));
        }
        let forbidden = !access_bits(rule.access);
        program.extend([
            encode(COPY, INPUT, ACCESS, 0, 0),
            encode(AND_BY, INPUT, 0, 0, forbidden),
            encode(JUMP_UNLESS_EQUAL, INPUT, 0, 2, 0),
            encode(SET, RESULT, 0, 0, 1),
            encode(EXIT, 0, 0, 0, 0),
        ]);
    }
    program.extend([encode(SET, RESULT, 0, 0, 0), encode(EXIT, 0, 0, 0, 0)]);
    program
}

/// Arguments of `BPF_PROG_LOAD`, see bpf(2).
#[repr(C)]
struct Load {
    kind: u32,
    length: u32,
    program: *const u64,
    license: *const c_char,
}

/// Arguments of `BPF_PROG_ATTACH`.
#[repr(C)]
struct Attach {
    cgroup: RawFd,
    program: RawFd,
    kind: u32,
    flags: u32,
}

/// Limits the devices of a cgroup. The kernel keeps the program until the cgroup is removed.
pub(super) fn attach(cgroup: &Path, rules: &[Rule]) -> io::Result<()> {
    const PROG_LOAD: c_int = 5;
    const PROG_ATTACH: c_int = 8;
    const PROG_TYPE_CGROUP_DEVICE: u32 = 15;
    const ATTACH_TYPE_CGROUP_DEVICE: u32 = 6;

    let instructions = compile(rules);
    let load = Load {
        kind: PROG_TYPE_CGROUP_DEVICE,
        length: u32::try_from(instructions.len()).map_err(io::Error::other)?,
        program: instructions.as_ptr(),
        license: c"Apache-2.0".as_ptr(),
    };
    let cgroup = File::open(cgroup)?;
    let program = call(PROG_LOAD, &load)?;
    let program = RawFd::try_from(program).map_err(io::Error::other)?;
    #[expect(unsafe_code, reason = "the kernel returns the descriptor as a number")]
    // SAFETY: the descriptor is new, so nobody else closes it.
    let program = unsafe { OwnedFd::from_raw_fd(program) };
    let attach = Attach {
        cgroup: cgroup.as_raw_fd(),
        program: program.as_raw_fd(),
        kind: ATTACH_TYPE_CGROUP_DEVICE,
        flags: 0,
    };
    call(PROG_ATTACH, &attach).map(|_| ())
}

/// Calls bpf(2).
fn call<T>(command: c_int, arguments: &T) -> io::Result<c_long> {
    let size = size_of::<T>();
    #[expect(unsafe_code, reason = "no crate wraps this call")]
    // SAFETY: the arguments are valid during the call, and so are the pointers in them.
    match unsafe { libc::syscall(libc::SYS_bpf, command, arguments, size) } {
        -1 => Err(io::Error::last_os_error()),
        result => Ok(result),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_does_not_match_leads_to_the_next() {
        let rule = Rule::new(Kind::Character, Some(1), Some(3), Access::ALL);
        let program = compile(&[rule]);
        // The kind is compared first. What follows are two comparisons, the rest of the rule, and the end.
        assert_eq!(program[6], encode(JUMP_UNLESS_EQUAL, KIND, 0, 7, 2));
        assert_eq!(program.len(), 6 + 1 + 7 + 2);
    }
}
