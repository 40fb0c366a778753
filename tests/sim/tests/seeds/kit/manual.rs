//! Runs the programs of the authors' manual, and holds its other code against the files that it quotes.

use std::fs;
use std::path::Path;

mod claimant;
mod keeper;
mod ledger;
#[expect(dead_code, reason = "its `main` needs a real master")]
mod retry;
#[allow(clippy::print_stdout)]
mod writer;

const PAGES: [&str; 4] = [
    "README.md",
    "docs/frameworks/rust.md",
    "docs/frameworks/workers.md",
    "docs/frameworks/actors.md",
];
const QUOTED: [&str; 11] = [
    "runtime/tests/nodes/simulation.rs",
    "examples/workers/src/main.rs",
    "tests/sim/tests/seeds/kit/manual/claimant.rs",
    "examples/bank/src/lib.rs",
    "examples/bank/src/bin/bank.rs",
    "examples/bank/src/bin/customer.rs",
    "tests/sim/tests/seeds/kit/manual/ledger.rs",
    "tests/sim/tests/seeds/kit/manual/writer.rs",
    "tests/sim/tests/seeds/kit/manual/retry.rs",
    "examples/primes/src/framework.rs",
    "examples/primes/src/main.rs",
];

fn read(path: &str) -> String {
    fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../..")
            .join(path),
    )
    .unwrap()
}

fn without_indentation(text: &str) -> String {
    Vec::from_iter(text.trim().lines().map(str::trim)).join("\n")
}

#[test]
fn all_code_of_the_pages_is_compiled() {
    let sources = QUOTED.map(|path| without_indentation(&read(path)));
    for path in PAGES {
        let page = read(path);
        let blocks = Vec::from_iter(page.split("```rust").skip(1));
        assert!(!blocks.is_empty(), "{path} has no code");
        for block in blocks {
            let code = without_indentation(block.split("```").next().unwrap());
            let is_quoted = sources.iter().any(|source| source.contains(&code));
            assert!(
                is_quoted,
                "this code of {path} is in none of {QUOTED:?}:\n{code}"
            );
        }
    }
}
