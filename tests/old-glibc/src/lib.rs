//! A library that is linked like `libmesos.so`.

/// Runs the C code of TLS in a thread. Returns whether it works.
#[expect(unsafe_code, reason = "the library must export a function")]
#[unsafe(no_mangle)]
pub extern "C" fn exchange_keys() -> bool {
    let exchanging = std::thread::spawn(|| {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        provider.kx_groups.iter().all(|group| group.start().is_ok())
    });
    exchanging.join().unwrap_or(false)
}
