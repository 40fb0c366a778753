//! Runs the commands in the manual of the last release with today's programs. Needs a clone with the whole history.

use tests::Part;

use crate::loopback::docs::{check_pages, pages_in};
use crate::loopback::packages::run;

const RELEASE: &str = "3eb35a79";

#[test]
fn its_commands_still_print_the_same() {
    Part::Manual.require();
    let copy = tempfile::tempdir().unwrap();
    run(
        &format!("git archive {RELEASE} README.md docs | tar --extract --directory $folder"),
        copy.path(),
    );
    // The changelog has the upgrade step for this section.
    run(
        "sed -i '/^## `mesos services` and `mesos jobs`/,$d' $folder/docs/apache/marathon-and-chronos.md",
        copy.path(),
    );
    // It also has the step for the report of a single command, which now follows the output.
    run(
        r#"sed -i -e "/^\$ .*mesos run 'echo \(hello\|after\)'$/{h;n;g;s/.*echo \(.*\)'$/\1\n…finished…/}" -e '/^…$/{N;s/\nhello$//}' \
            $folder/docs/start/tutorial.md $folder/docs/apache/{encryption,getting-started,high-availability}.md"#,
        copy.path(),
    );
    check_pages(pages_in(copy.path()));
}
