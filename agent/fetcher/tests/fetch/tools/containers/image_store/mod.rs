//! Tests of the image store together with the fetcher.

mod registries;
mod trees;
