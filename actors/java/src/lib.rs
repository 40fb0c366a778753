//! `libmesos.so`, the native library of Apache Mesos' Java classes.
//!
//! Frameworks and executors that are written in Java or Scala load it, and call the native methods of
//! `MesosSchedulerDriver` and `MesosExecutorDriver`. Each driver object has three parts:
//!
//! - The native methods, which run on threads of the Java program (`scheduler/natives.rs`). They only
//!   post calls to the actor.
//! - An actor with a driver of the [`actors`] crate, which talks to the master or agent
//!   (`scheduler/framework.rs`).
//! - A thread that calls the methods of the user's object, one at a time ([`callbacks`]).
//!
//! The library also has the storage that some frameworks use ([`state`], [`log`]).
//!
//! Protobuf messages cross the boundary in their binary form, so that the library doesn't depend on the
//! program's version of protobuf. A panic becomes a Java exception. This needs the build profile `java`.

mod callbacks;
mod convert;
mod driver_methods;
mod ensemble;
mod executor;
mod host;
mod library;
mod life;
mod log;
mod object;
mod scheduler;
mod settings;
mod start_error;
mod state;
mod v1;
