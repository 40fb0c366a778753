//! The attribute `#[actor]`. `runtime::actor` has its documentation.

mod expand;
mod method;

use proc_macro::TokenStream;
use quote::quote;
use syn::{Error, ItemImpl, LitStr, parse_macro_input};

#[expect(
    missing_docs,
    reason = "rustdoc would add it to that of `runtime::actor`"
)]
#[proc_macro_attribute]
pub fn actor(arguments: TokenStream, block: TokenStream) -> TokenStream {
    let mut kind = None;
    let parser = syn::meta::parser(|argument| {
        if !argument.path.is_ident("kind") {
            return Err(argument.error("write `#[actor]`, or `#[actor(kind = \"NAME\")]`"));
        }
        kind = Some(argument.value()?.parse::<LitStr>()?.value());
        Ok(())
    });
    parse_macro_input!(arguments with parser);
    let mut block = parse_macro_input!(block as ItemImpl);
    // The block stays after a mistake, so that its users get no further errors.
    let added = expand::actor(&mut block, kind).unwrap_or_else(Error::into_compile_error);
    quote!(#block #added).into()
}
