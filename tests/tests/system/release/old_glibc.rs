//! The packages run with glibc 2.28.
//!
//! A second build of everything would take too long. So one test shows that the tools make such programs of the
//! project's C code, and another that the project's programs call nothing that this glibc lacks.

use crate::loopback::packages::run;
use crate::tools::packages::require_tools;

/// Starts each script. It installs the tools once, although tests run at the same time.
const TOOLS: &str = r#"
. packaging/toolchain
mkdir -p target
(flock 9 && install_tools) 9> target/zig.lock
"#;

#[test]
fn the_tools_make_programs_for_the_oldest_glibc() {
    require_tools();
    let script = r#"
        packaging/cargo --locked --quiet --package old-glibc --target-dir target/old-glibc \
          --config 'profile.dev.package."*".opt-level=0'
        made=target/old-glibc/$rust_target/debug
        packaging/check-glibc 2.28 "$made"/{dynamic-sample,static-sample,libold_glibc.so}
        "$made/dynamic-sample"
        "$made/static-sample"
        python3 -c "import ctypes; assert ctypes.CDLL('$made/libold_glibc.so').exchange_keys() & 1"
        LC_ALL=C readelf --dynamic "$made/static-sample""#;
    let folder = tempfile::tempdir().unwrap();
    let printed = run(&format!("{TOOLS}{script}"), folder.path());
    assert!(printed.contains("no dynamic section"), "{printed}");
}

#[test]
fn the_programs_call_only_functions_of_the_oldest_glibc() {
    require_tools();
    let script = r#"
        links() {
          { printf 'extern char %s;\n' "$@"; echo 'char *volatile used; int main() {'; printf 'used = &%s;\n' "$@"; echo '}'; } > "$folder/all.c"
          packaging/linker -w -fno-builtin -o "$folder/all" "$folder/all.c"
        }
        # Newer headers rename some functions in C code, which the tools compile with their own headers.
        used=$(find "$PROGRAMS/" -maxdepth 1 -executable \( -name '*mesos*' -type f \) -exec nm --dynamic --undefined-only {} + |
          sed -nE 's/^ *U (__isoc23_)?(.*)@GLIBC_.*/\2/p' | sort -u)
        links $used
        if links close_range 2> /dev/null; then echo "a function of glibc 2.34 was found"; exit 1; fi
        echo $used"#;
    let folder = tempfile::tempdir().unwrap();
    let used = run(&format!("{TOOLS}{script}"), folder.path());
    assert!(used.contains("pthread_create"), "{used}");
}

#[test]
fn no_package_is_made_of_programs_that_need_a_newer_glibc() {
    let script = r#"
        if GLIBC=2.17 packaging/build "$folder/packages" 2>&1; then exit 1; fi
        [ -z "$(ls "$folder/packages")" ]
        echo 'void unknown(void); void call(void) { unknown(); }' | cc -shared -fPIC -x c -o "$folder/libgap.so" -
        if packaging/check-glibc 2.28 "$folder/libgap.so" 2>&1; then exit 1; fi"#;
    require_tools();
    let folder = tempfile::tempdir().unwrap();
    let printed = run(script, folder.path());
    for file in ["mesos", "libmesos.so"] {
        let refusal = format!("{file} needs more than glibc 2.17: ");
        assert!(printed.contains(&refusal), "{printed}");
    }
    assert!(
        printed.contains("libgap.so needs more than glibc 2.28: unknown"),
        "{printed}"
    );
}
