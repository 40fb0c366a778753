//! Writes an actor's implementation of the trait `Actor`, its messages and its client.
//!
//! Paths begin with `runtime` and not with `::runtime`, so that `use actors::runtime` is enough.

use proc_macro2::{Group, Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::ext::IdentExt as _;
use syn::{Error, ImplItem, ItemImpl, Result, Type};

use crate::method::{Method, Parameter, Role, last_name};

pub(crate) fn actor(block: &mut ItemImpl, kind: Option<String>) -> Result<TokenStream> {
    // Each method loses its attributes, even after a mistake in another.
    let methods = block.items.iter_mut().filter_map(|item| match item {
        ImplItem::Fn(item) => Method::take_from(item).transpose(),
        _ => None,
    });
    let methods: Vec<_> = methods
        .collect::<Vec<_>>()
        .into_iter()
        .collect::<Result<_>>()?;
    let actor = &*block.self_ty;
    let name = last_name(actor).filter(|_| block.trait_.is_none());
    let name =
        name.ok_or_else(|| Error::new_spanned(actor, "`#[actor]` belongs on `impl NAME { … }`"))?;
    let kind = kind.unwrap_or_else(|| snake_case(&name));
    let requests: Vec<_> = methods
        .iter()
        .filter(|method| matches!(method.role, Role::Request))
        .collect();
    if !requests.is_empty() && !block.generics.params.is_empty() {
        return Err(Error::new_spanned(
            &block.generics,
            "an actor with public methods can't be generic",
        ));
    }
    let declarations = methods.iter().map(declaration);
    let hooks = methods
        .iter()
        .filter(|method| matches!(method.role, Role::Hook))
        .map(hook);
    let messages = requests.iter().map(|method| messages(actor, &kind, method));
    let (generics, _, bounds) = block.generics.split_for_impl();
    let (client, client_methods) = (!requests.is_empty())
        .then(|| client(actor, &name, &requests))
        .unzip();
    Ok(quote! {
        #client
        #[allow(non_camel_case_types, private_interfaces, unused_variables, clippy::all, clippy::pedantic, clippy::restriction)]
        const _: () = {
            impl #generics runtime::Actor for #actor #bounds {
                const KIND: &'static str = #kind;
                fn declare(__declaration: &mut runtime::Declaration<Self>) { #(#declarations)* }
                #(#hooks)*
            }
            #(#messages)*
            #client_methods
        };
    })
}

fn snake_case(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

/// Returns the types of a public method's request and response. Errors name them after the method, at its line.
fn types(method: &Method) -> [Ident; 2] {
    ["arguments", "result"].map(|part| {
        format_ident!(
            "{part}_of_{}",
            method.name.unraw(),
            span = method.name.span()
        )
    })
}

/// Returns the variables that have a method's arguments.
fn variables(method: &Method) -> Vec<Ident> {
    (0..method.arguments().count())
        .map(|index| format_ident!("__argument_{index}"))
        .collect()
}

/// Returns the call of a method on `__actor`, with the variables `__peer`, `__reply` and `__context` as it needs them.
fn call(method: &Method) -> TokenStream {
    let (name, mut variables) = (&method.name, variables(method).into_iter());
    let values = method.parameters.iter().map(|parameter| match parameter {
        Parameter::Context => quote!(__context),
        Parameter::Peer => quote!(&__peer),
        Parameter::Reply => quote!(__reply),
        Parameter::Argument(_) => variables.next().into_token_stream(),
    });
    let call = quote!(Self::#name(__actor, #(#values),*));
    // A type that doesn't fit is then reported at the author's method.
    let call = respan(call, name.span());
    if method.is_async {
        quote!(#call.await)
    } else {
        call
    }
}

/// Returns the statement that runs a method without a result, at once or right after the present handler.
fn run(method: &Method) -> TokenStream {
    let (call, name) = (call(method), method.name.unraw().to_string());
    if !method.is_async {
        return quote!(#call;);
    }
    let needs_peer = method
        .parameters
        .iter()
        .any(|parameter| matches!(parameter, Parameter::Peer));
    let peer = needs_peer.then(|| quote!(let __peer = runtime::Pid::clone(__peer);));
    quote! {
        #peer
        __context.then_await(#name, async move |__actor: &mut Self, __context: &mut runtime::Context<'_, Self>| #call);
    }
}

fn declaration(method: &Method) -> TokenStream {
    let ((help, details), variables, run) = (method.help(), variables(method), run(method));
    let (argument_types, [request, response]) = (
        method.arguments().map(|argument| &argument.r#type),
        types(method),
    );
    let fields = method.arguments().map(|argument| &argument.name);
    let unpack = quote!(let #request { #(#fields: #variables),* } = __request;);
    let call = call(method);
    let declaration = match &method.role {
        Role::Hook => return TokenStream::new(),
        Role::Message => {
            quote!(on(#help, |__actor, __peer, #(#variables: #argument_types,)* __context| { #run }))
        }
        Role::MessageSet => {
            quote!(on_any(|__actor: &mut Self, __peer, #(#variables: #argument_types,)* __context| { #run }))
        }
        Role::LocalMessage => {
            quote!(on_local(#help, |__actor, __peer, #(#variables: #argument_types,)* __context| { #run }))
        }
        Role::Endpoint(path) => {
            quote!(endpoint(#path, runtime::http::Help::new(#help, #details), |__actor, #(#variables,)* __context| { #run }))
        }
        Role::Request if method.has_reply() => {
            quote!(on_request_later::<#request>(#help, |__actor, __peer, __request, __reply, __context| {
                #unpack
                let __reply = __reply.map(#response);
                #run
            }))
        }
        Role::Request if method.is_async => quote!(on_request_async::<#request>(
            #help,
            async |__actor: &mut Self, __peer: &runtime::Pid, __request: #request, __context: &mut runtime::Context<'_, Self>| {
                #unpack
                #response(#call)
            },
        )),
        Role::Request => {
            quote!(on_request::<#request>(#help, |__actor, __peer, __request, __context| {
                #unpack
                #response(#call)
            }))
        }
    };
    let span = method.name.span();
    let declaration = respan(declaration, span);
    quote!(__declaration.#declaration;)
}

fn hook(method: &Method) -> TokenStream {
    let (name, run) = (&method.name, run(method));
    let parameters = match name.to_string().as_str() {
        "exited" => quote!(__peer: &runtime::Pid,),
        "exited_with" | "gave_up" => {
            quote!(__peer: &runtime::Pid, __argument_0: runtime::ExitReason,)
        }
        _ => TokenStream::new(),
    };
    quote! {
        fn #name(&mut self, #parameters __context: &mut runtime::Context<'_, Self>) {
            let __actor = self;
            #run
        }
    }
}

fn messages(actor: &Type, kind: &str, method: &Method) -> TokenStream {
    let ([request, response], name) = (types(method), format!("{kind}.{}", method.name.unraw()));
    let (response_name, result) = (
        format!("{name}_response"),
        without_self(&method.response, actor),
    );
    let fields = method.arguments().map(|argument| {
        let (serde, name, r#type) = (
            &argument.serde,
            &argument.name,
            without_self(&argument.r#type, actor),
        );
        quote!(#(#serde)* #name: #r#type)
    });
    quote_spanned! {method.name.span()=>
        #[derive(runtime::serde::Serialize, runtime::serde::Deserialize)]
        #[serde(crate = "runtime::serde")]
        struct #request { #(#fields),* }
        #[derive(runtime::serde::Serialize, runtime::serde::Deserialize)]
        #[serde(crate = "runtime::serde", transparent)]
        struct #response(#result);
        runtime::message!(#request = #name, #response = #response_name);
        impl runtime::Request for #request { type Response = #response; }
    }
}

/// Returns the type of an actor's client, and its methods.
fn client(actor: &Type, name: &str, requests: &[&Method]) -> (TokenStream, TokenStream) {
    let (client, doc) = (
        format_ident!("{name}Client"),
        format!("Calls the public methods of a `{name}`."),
    );
    let methods = requests.iter().map(|method| {
        let (name, docs, [request, _]) = (&method.name, &method.docs, types(method));
        let names: Vec<_> = method.arguments().map(|argument| &argument.name).collect();
        let argument_types = method.arguments().map(|argument| without_self(&argument.r#type, actor));
        let result = without_self(&method.response, actor);
        quote! {
            #(#docs)*
            pub async fn #name(&self, #(#names: #argument_types),*) -> ::core::result::Result<#result, runtime::AskError> {
                ::core::result::Result::Ok(self.0.ask(#request { #(#names),* }).await?.0)
            }
        }
    });
    let definition = quote! {
        #[doc = #doc]
        #[derive(Debug, Clone)]
        #[allow(unreachable_pub)]
        pub struct #client(runtime::Caller);
    };
    let implementation = quote! {
        impl runtime::HasClient for #actor {
            type Client = #client;
            fn client(caller: runtime::Caller) -> #client { #client(caller) }
        }
        #[allow(dead_code, missing_docs, unreachable_pub)]
        impl #client { #(#methods)* }
    };
    (definition, implementation)
}

/// Writes a type so that it has the same meaning outside of the actor's block.
fn without_self(r#type: &Type, actor: &Type) -> TokenStream {
    map_tokens(r#type.to_token_stream(), &|token| match token {
        TokenTree::Ident(name) if name == "Self" => actor.to_token_stream(),
        token => token.into(),
    })
}

/// Moves generated code to a place of the author's, for the compiler's errors. Its names keep their meaning.
fn respan(tokens: TokenStream, place: Span) -> TokenStream {
    map_tokens(tokens, &|mut token| {
        token.set_span(token.span().located_at(place));
        token.into()
    })
}

fn map_tokens(tokens: TokenStream, change: &dyn Fn(TokenTree) -> TokenStream) -> TokenStream {
    let changed = tokens.into_iter().map(|token| match token {
        TokenTree::Group(group) => {
            let mut inner = Group::new(group.delimiter(), map_tokens(group.stream(), change));
            inner.set_span(group.span());
            change(inner.into())
        }
        token => change(token),
    });
    changed.collect()
}
