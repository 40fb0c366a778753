//! The files of the images in the table of cases.

use tests::images::Layer;

/// Returns the files of all images.
#[rustfmt::skip]
pub(super) fn files() -> Layer {
    Layer::busybox()
        .file("app", "#!/bin/sh\necho app $@\n").mode(0o755)
        .file("no-interpreter", "echo script\n").mode(0o755)
        .folder("opt").file("opt/tool", "#!/bin/sh\necho tool\n").mode(0o755)
        .folder("closed").mode(0o700)
        .folder("run").folder("var").symlink("var/run", "/run")
        .folder("data").mode(0o750).owner(1234, 2345)
        .folder("data/inner").owner(1234, 1234)
        .file("data/inner/seed", "seed\n").mode(0o640).owner(1234, 2345)
        .symlink("data/link", "inner/seed")
        .folder("programs").file("programs/setuid", "").mode(0o4755).device("programs/zero", 1, 5)
}
