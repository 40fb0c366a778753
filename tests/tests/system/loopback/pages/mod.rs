//! Access to the web pages.

mod access;
mod logins;
