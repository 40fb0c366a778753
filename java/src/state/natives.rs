//! The native methods of the states and of `Variable`.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

mod futures;

use std::sync::Arc;
use std::time::Duration;

use jni::errors::{Error, Result, ThrowRuntimeExAndDefault};
use jni::objects::{JByteArray, JObject, JString};
use jni::strings::{JNIStr, JNIString};
use jni::sys::jlong;
use jni::{Env, EnvUnowned, JValue, jni_mangle, jni_sig, jni_str};
use messages::internal::state::Entry;

use super::future::Handle;
use super::{OpenError, Operation, State, url};
use crate::convert::throw;
use crate::library::class;
use crate::object::{NativeField, guarded};

/// The native part of `AbstractState`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const STATE: NativeField<State> = unsafe { NativeField::new(jni_str!("__state")) };

/// The native part of `Variable`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const VARIABLE: NativeField<Entry> = unsafe { NativeField::new(jni_str!("__variable")) };

/// Throws an exception of a class of the JDK, and returns the error that says so.
fn throw_new(env: &mut Env<'_>, class: &JNIStr, message: &str) -> Error {
    let thrown = env.throw_new(class, JNIString::from(message));
    thrown.err().unwrap_or(Error::JavaException)
}

/// Returns the native part of an object. Throws an exception if it has none.
fn native<T: Send + Sync>(
    env: &mut Env<'_>,
    field: &NativeField<T>,
    object: &JObject<'_>,
) -> Result<Arc<T>> {
    let native = field.get(env, object)?;
    native.ok_or_else(|| {
        throw(
            env,
            &"the object was not made by libmesos.so, or was finalized",
        )
    })
}

/// Converts a number and its `TimeUnit`. A negative time is zero.
fn duration(env: &mut Env<'_>, time: jlong, unit: &JObject<'_>) -> Result<Duration> {
    let time = [JValue::Long(time)];
    let nanos = env.call_method(unit, jni_str!("toNanos"), jni_sig!("(J)J"), &time)?;
    Ok(Duration::from_nanos(nanos.j()?.try_into().unwrap_or(0)))
}

fn new_variable<'l>(env: &mut Env<'l>, entry: Arc<Entry>) -> Result<JObject<'l>> {
    let class = class(env, "org.apache.mesos.state.Variable")?;
    let variable = env.new_object(class, jni_sig!("()V"), &[])?;
    VARIABLE.set(env, &variable, entry)?;
    Ok(variable)
}

#[jni_mangle(
    "org.apache.mesos.state.ZooKeeperState",
    "initialize",
    "(Ljava/lang/String;JLjava/util/concurrent/TimeUnit;Ljava/lang/String;)V"
)]
pub fn initialize_zookeeper<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    servers: JString<'l>,
    timeout: jlong,
    unit: JObject<'l>,
    znode: JString<'l>,
) {
    let (scheme, credentials) = Default::default();
    initialize_with_login(
        env,
        this,
        servers,
        timeout,
        unit,
        znode,
        scheme,
        credentials,
    );
}

#[jni_mangle(
    "org.apache.mesos.state.ZooKeeperState",
    "initialize",
    "(Ljava/lang/String;JLjava/util/concurrent/TimeUnit;Ljava/lang/String;Ljava/lang/String;[B)V"
)]
#[allow(clippy::too_many_arguments, reason = "those of the Java method")]
pub fn initialize_with_login<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    servers: JString<'l>,
    timeout: jlong,
    unit: JObject<'l>,
    znode: JString<'l>,
    scheme: JString<'l>,
    credentials: JByteArray<'l>,
) {
    guarded(env, |env| {
        let (servers, znode) = (servers.try_to_string(env)?, znode.try_to_string(env)?);
        let timeout = duration(env, timeout, &unit)?;
        let login = match scheme.is_null() || credentials.is_null() {
            true => None,
            false => Some((
                scheme.try_to_string(env)?,
                env.convert_byte_array(&credentials)?,
            )),
        };
        match url(&servers, &znode, login).and_then(|url| State::open(url, timeout)) {
            Ok(state) => STATE.set(env, &this, Arc::new(state)),
            Err(error @ (OpenError::Settings(_) | OpenError::Thread(_))) => Err(throw(env, &error)),
            Err(error) => {
                let class = jni_str!("java/lang/IllegalArgumentException");
                Err(throw_new(env, class, &error.to_string()))
            }
        }
    });
}

fn refuse(env: EnvUnowned<'_>, state: &str) {
    guarded::<()>(env, |env| {
        let class = jni_str!("java/lang/UnsupportedOperationException");
        let message = format!("This libmesos.so has no {state}. Use ZooKeeperState");
        Err(throw_new(env, class, &message))
    });
}

#[jni_mangle("org.apache.mesos.state.LevelDBState", "initialize")]
pub fn initialize_level_db(env: EnvUnowned<'_>) {
    refuse(env, "LevelDBState");
}

#[jni_mangle("org.apache.mesos.state.LogState", "initialize")]
pub fn initialize_log(env: EnvUnowned<'_>) {
    refuse(env, "LogState");
}

#[jni_mangle("org.apache.mesos.state.LogState", "finalize")]
pub fn finalize_log() {}

#[jni_mangle("org.apache.mesos.state.AbstractState", "finalize")]
pub fn finalize_state<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    STATE.finalize(env, &this, |_| {});
}

/// Starts an operation, and returns its future.
fn start<'l>(
    mut env: EnvUnowned<'l>,
    this: &JObject<'l>,
    operation: impl FnOnce(&mut Env<'l>) -> Result<Operation>,
) -> Handle {
    env.with_env(|env| -> Result<_> { Ok(native(env, &STATE, this)?.start(operation(env)?)) })
        .resolve::<ThrowRuntimeExAndDefault>()
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__fetch")]
pub fn fetch<'l>(env: EnvUnowned<'l>, this: JObject<'l>, name: JString<'l>) -> Handle {
    start(env, &this, |env| {
        name.try_to_string(env).map(Operation::Fetch)
    })
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__store")]
pub fn store<'l>(env: EnvUnowned<'l>, this: JObject<'l>, variable: JObject<'l>) -> Handle {
    start(env, &this, |env| {
        native(env, &VARIABLE, &variable).map(Operation::Store)
    })
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__expunge")]
pub fn expunge<'l>(env: EnvUnowned<'l>, this: JObject<'l>, variable: JObject<'l>) -> Handle {
    start(env, &this, |env| {
        native(env, &VARIABLE, &variable).map(Operation::Expunge)
    })
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__names")]
pub fn names<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> Handle {
    start(env, &this, |_| Ok(Operation::Names))
}

#[jni_mangle("org.apache.mesos.state.Variable")]
pub fn value<'l>(mut env: EnvUnowned<'l>, this: JObject<'l>) -> JByteArray<'l> {
    env.with_env(|env| {
        let entry = native(env, &VARIABLE, &this)?;
        env.byte_array_from_slice(&entry.value)
    })
    .resolve::<ThrowRuntimeExAndDefault>()
}

#[jni_mangle("org.apache.mesos.state.Variable")]
pub fn mutate<'l>(
    mut env: EnvUnowned<'l>,
    this: JObject<'l>,
    value: JByteArray<'l>,
) -> JObject<'l> {
    env.with_env(|env| {
        let entry = Entry {
            value: env.convert_byte_array(&value)?.into(),
            ..Entry::clone(&*native(env, &VARIABLE, &this)?)
        };
        new_variable(env, Arc::new(entry))
    })
    .resolve::<ThrowRuntimeExAndDefault>()
}

#[jni_mangle("org.apache.mesos.state.Variable", "finalize")]
pub fn finalize_variable<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    VARIABLE.finalize(env, &this, |_| {});
}
