//! The native methods of the states and of `Variable`.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

mod futures;

use std::sync::Arc;

use jni::errors::{Result, ThrowRuntimeExAndDefault};
use jni::objects::{JByteArray, JObject, JString};
use jni::sys::jlong;
use jni::{Env, EnvUnowned, jni_mangle, jni_sig, jni_str};
use messages::internal::state::Entry;

use super::future::Handle;
use super::logged::LogStorage;
use super::nodes::NodeStorage;
use super::{Operation, State};
use crate::ensemble::Ensemble;
use crate::library::class;
use crate::log::Log;
use crate::object::{NativeField, guarded, refuse};

/// The native part of `AbstractState`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const STATE: NativeField<State> = unsafe { NativeField::new(jni_str!("__state")) };

/// The native part of `Variable`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const VARIABLE: NativeField<Entry> = unsafe { NativeField::new(jni_str!("__variable")) };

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
        let login = (scheme, credentials);
        let ensemble = Ensemble::from_java(env, &servers, (timeout, &unit), &znode, login)?;
        let state = State::open(NodeStorage::new(ensemble)).map_err(|error| error.throw(env))?;
        STATE.set(env, &this, Arc::new(state))
    });
}

#[jni_mangle("org.apache.mesos.state.LevelDBState", "initialize")]
pub fn initialize_level_db(env: EnvUnowned<'_>) {
    refuse(
        env,
        "This libmesos.so has no LevelDBState. Use ZooKeeperState",
    );
}

/// The quorum is needless, since ZooKeeper has its own. So is the number of diffs between snapshots,
/// which follows the path.
#[jni_mangle("org.apache.mesos.state.LogState", "initialize")]
#[allow(clippy::too_many_arguments, reason = "those of the Java method")]
pub fn initialize_log_state<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    servers: JString<'l>,
    timeout: jlong,
    unit: JObject<'l>,
    znode: JString<'l>,
    _quorum: jlong,
    path: JString<'l>,
) {
    guarded(env, |env| {
        let no_login = Default::default();
        let ensemble = Ensemble::from_java(env, &servers, (timeout, &unit), &znode, no_login)?;
        let log = Log::open(ensemble, path.try_to_string(env)?);
        let state = log.and_then(|log| State::open(LogStorage::new(log)));
        let state = state.map_err(|error| error.throw(env))?;
        STATE.set(env, &this, Arc::new(state))
    });
}

#[jni_mangle("org.apache.mesos.state.LogState", "finalize")]
pub fn finalize_log_state<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    finalize_state(env, this);
}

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
    env.with_env(|env| -> Result<_> { Ok(STATE.require(env, this)?.start(operation(env)?)) })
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
        VARIABLE.require(env, &variable).map(Operation::Store)
    })
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__expunge")]
pub fn expunge<'l>(env: EnvUnowned<'l>, this: JObject<'l>, variable: JObject<'l>) -> Handle {
    start(env, &this, |env| {
        VARIABLE.require(env, &variable).map(Operation::Expunge)
    })
}

#[jni_mangle("org.apache.mesos.state.AbstractState", "__names")]
pub fn names<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> Handle {
    start(env, &this, |_| Ok(Operation::Names))
}

#[jni_mangle("org.apache.mesos.state.Variable")]
pub fn value<'l>(mut env: EnvUnowned<'l>, this: JObject<'l>) -> JByteArray<'l> {
    env.with_env(|env| {
        let entry = VARIABLE.require(env, &this)?;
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
            ..Entry::clone(&*VARIABLE.require(env, &this)?)
        };
        new_variable(env, Arc::new(entry))
    })
    .resolve::<ThrowRuntimeExAndDefault>()
}

#[jni_mangle("org.apache.mesos.state.Variable", "finalize")]
pub fn finalize_variable<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    VARIABLE.finalize(env, &this, |_| {});
}
