//! Pulls Docker and OCI images, and keeps their layers.
