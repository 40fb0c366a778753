//! Tests with Chromium, and with nginx in front of the pages.

mod introspection;
mod pages;
mod scheduler_api;
