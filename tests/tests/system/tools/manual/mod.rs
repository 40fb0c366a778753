//! Tests of the commands in the manual.

mod docs;
