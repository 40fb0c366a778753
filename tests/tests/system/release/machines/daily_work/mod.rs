//! The work of a team's member, from a laptop that reaches one port of one server through a tunnel.

mod buttons;
mod manual;
mod pages;
