//! The native methods of the futures that `AbstractState` returns.
//!
//! Since Mesos 0.22.1 each operation has a class for its futures, with the handle in a field. Older
//! classes pass the handle to methods of `AbstractState`, such as `__fetch_get`.

use std::time::Duration;

use jni::errors::Result;
use jni::objects::JObject;
use jni::sys::{jboolean, jlong};
use jni::{Env, EnvUnowned, JValue, jni_mangle, jni_sig, jni_str};

use super::new_variable;
use crate::convert::{Argument, duration, throw_new};
use crate::object::guarded;
use crate::state::Outcome;
use crate::state::future::{self, Handle};

/// Returns the handle of a future of the newer classes.
fn handle_of(env: &mut Env<'_>, future: &JObject<'_>) -> Result<Handle> {
    env.get_field(future, jni_str!("future"), jni_sig!("J"))?
        .j()
}

fn has_result(handle: Handle) -> bool {
    future::find(handle).is_none_or(|future| future.is_done())
}

/// Waits for the result of a future, and returns or throws it.
fn wait<'l>(env: &mut Env<'l>, handle: Handle, timeout: Duration) -> Result<JObject<'l>> {
    let result = match future::find(handle) {
        Some(future) => future.wait(timeout),
        None => Some(Err("The future was finalized".to_owned())),
    };
    match result {
        Some(Ok(outcome)) => to_java(env, outcome),
        Some(Err(message)) => {
            let class = jni_str!("java/util/concurrent/ExecutionException");
            Err(throw_new(env, class, &message))
        }
        None => {
            let class = jni_str!("java/util/concurrent/TimeoutException");
            Err(throw_new(
                env,
                class,
                "Failed to wait for future within timeout",
            ))
        }
    }
}

fn to_java<'l>(env: &mut Env<'l>, outcome: Outcome) -> Result<JObject<'l>> {
    match outcome {
        Outcome::Variable(entry) => new_variable(env, entry),
        Outcome::Outdated => Ok(JObject::null()),
        Outcome::Expunged(is_removed) => {
            let (class, method) = (jni_str!("java/lang/Boolean"), jni_str!("valueOf"));
            let signature = jni_sig!("(Z)Ljava/lang/Boolean;");
            let value = [JValue::Bool(is_removed)];
            env.call_static_method(class, method, signature, &value)?
                .l()
        }
        Outcome::Names(names) => {
            let list = Argument::Texts(names).to_java(env)?.l()?;
            let signature = jni_sig!("()Ljava/util/Iterator;");
            env.call_method(&list, jni_str!("iterator"), signature, &[])?
                .l()
        }
    }
}

/// Exports the methods of one operation's futures. As in Apache Mesos, they can't be cancelled.
macro_rules! export_futures {
    ($module:ident, $class:literal, $cancel:literal, $is_cancelled:literal, $is_done:literal,
     $get:literal, $get_timeout:literal, $finalize:literal) => {
        mod $module {
            use super::*;

            #[jni_mangle($class, "cancel")]
            pub fn cancel() -> jboolean {
                false
            }

            #[jni_mangle($class, "isCancelled")]
            pub fn is_cancelled() -> jboolean {
                false
            }

            #[jni_mangle($class, "isDone")]
            pub fn is_done<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> jboolean {
                guarded(env, |env| handle_of(env, &this).map(has_result))
            }

            #[jni_mangle($class, "get", "()")]
            pub fn get<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> JObject<'l> {
                guarded(env, |env| {
                    let handle = handle_of(env, &this)?;
                    wait(env, handle, Duration::MAX)
                })
            }

            #[jni_mangle($class, "get", "(JLjava/util/concurrent/TimeUnit;)")]
            pub fn get_timeout<'l>(
                env: EnvUnowned<'l>,
                this: JObject<'l>,
                timeout: jlong,
                unit: JObject<'l>,
            ) -> JObject<'l> {
                guarded(env, |env| {
                    let (handle, timeout) =
                        (handle_of(env, &this)?, duration(env, timeout, &unit)?);
                    wait(env, handle, timeout)
                })
            }

            #[jni_mangle($class, "finalize")]
            pub fn finalize<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
                guarded(env, |env| handle_of(env, &this).map(future::remove));
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $cancel)]
            pub fn old_cancel() -> jboolean {
                false
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $is_cancelled)]
            pub fn old_is_cancelled() -> jboolean {
                false
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $is_done)]
            pub fn old_is_done<'l>(_: EnvUnowned<'l>, _: JObject<'l>, handle: Handle) -> jboolean {
                has_result(handle)
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $get)]
            pub fn old_get<'l>(env: EnvUnowned<'l>, _: JObject<'l>, handle: Handle) -> JObject<'l> {
                guarded(env, |env| wait(env, handle, Duration::MAX))
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $get_timeout)]
            pub fn old_get_timeout<'l>(
                env: EnvUnowned<'l>,
                _: JObject<'l>,
                handle: Handle,
                timeout: jlong,
                unit: JObject<'l>,
            ) -> JObject<'l> {
                guarded(env, |env| {
                    let timeout = duration(env, timeout, &unit)?;
                    wait(env, handle, timeout)
                })
            }

            #[jni_mangle("org.apache.mesos.state.AbstractState", $finalize)]
            pub fn old_finalize<'l>(_: EnvUnowned<'l>, _: JObject<'l>, handle: Handle) {
                future::remove(handle);
            }
        }
    };
}

export_futures!(
    fetch,
    "org.apache.mesos.state.AbstractState$FetchFuture",
    "__fetch_cancel",
    "__fetch_is_cancelled",
    "__fetch_is_done",
    "__fetch_get",
    "__fetch_get_timeout",
    "__fetch_finalize"
);

export_futures!(
    store,
    "org.apache.mesos.state.AbstractState$StoreFuture",
    "__store_cancel",
    "__store_is_cancelled",
    "__store_is_done",
    "__store_get",
    "__store_get_timeout",
    "__store_finalize"
);

export_futures!(
    expunge,
    "org.apache.mesos.state.AbstractState$ExpungeFuture",
    "__expunge_cancel",
    "__expunge_is_cancelled",
    "__expunge_is_done",
    "__expunge_get",
    "__expunge_get_timeout",
    "__expunge_finalize"
);

export_futures!(
    names,
    "org.apache.mesos.state.AbstractState$NamesFuture",
    "__names_cancel",
    "__names_is_cancelled",
    "__names_is_done",
    "__names_get",
    "__names_get_timeout",
    "__names_finalize"
);
