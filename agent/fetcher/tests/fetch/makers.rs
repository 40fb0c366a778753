//! Archives of many makers give the same files as with `bsdtar`, whose library Apache Mesos uses.

use super::*;

#[test]
fn a_compressed_file_may_have_several_parts_and_padding() {
    let mut fixture = Fixture::new();
    let path = fixture.source("a.gz", &[gz(b"te"), gz(b"xt"), vec![0; 100]].concat());
    fixture.fetch_well(uri(path));
    assert_eq!(fixture.read("a"), "text");
}

#[test]
fn an_archive_that_is_cut_off_fails() {
    let mut fixture = Fixture::new();
    for content in [&tar()[..700], &tar()[..1026], &gz(&tar())[..100]] {
        let path = fixture.source("a.tgz", content);
        assert!(
            fixture
                .fetch(uri(path))
                .reason()
                .contains("Failed to extract")
        );
    }
}

#[test]
fn the_reason_names_what_a_file_is_instead() {
    let mut fixture = Fixture::new();
    fixture.variables.push(("PATH", "/no/such".into()));
    for (content, reason) in [
        (&b"\n<!DOCTYPE html>"[..], "looks like a web page"),
        (b"7z\xbc\xaf\x27\x1c", "cannot run 'bsdtar'"),
    ] {
        let path = fixture.source("a.zip", content);
        let outcome = fixture.fetch(uri(path));
        assert!(outcome.reason().contains(reason), "{}", outcome.log);
    }
}

#[test]
fn a_cached_archive_is_known_by_its_uri_and_stays_out_of_the_sandbox() {
    for cache in [false, true] {
        let mut fixture = Fixture::with_cache();
        let path = fixture.source("a.tar", &tar());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o750)).unwrap();
        fixture.fetch_well(Uri {
            cache: Some(cache),
            output_file: Some("other".into()),
            ..uri(path.clone())
        });
        assert_eq!(fixture.inside("dir").exists(), cache);
        assert_eq!(fixture.inside("other").exists(), !cache);
        fixture.fetch_well(Uri {
            cache: Some(cache),
            output_file: Some("other".into()),
            extract: Some(false),
            ..uri(path)
        });
        assert_eq!(
            fixture.inside("other").metadata().unwrap().mode() & 0o777,
            0o750
        );
    }
}
