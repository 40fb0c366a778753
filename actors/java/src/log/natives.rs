//! The native methods of `Log` and its inner classes.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

use std::sync::Arc;

use bytes::Bytes;
use jni::errors::{Error, Result};
use jni::objects::{JByteArray, JObject, JString};
use jni::sys::{jint, jlong};
use jni::{Env, EnvUnowned, JValue, jni_mangle, jni_sig, jni_str};

use super::entries::Entries;
use super::replica::{Failure, JavaWriter, Replica};
use super::{Log, Write};
use crate::convert::{duration, list, throw_new};
use crate::ensemble::Ensemble;
use crate::library::class;
use crate::object::{NativeField, guarded, refuse};

/// The native part of `Log`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const LOG: NativeField<Replica> = unsafe { NativeField::new(jni_str!("__log")) };

/// The native part of `Log.Reader`, which is that of its log.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const READER: NativeField<Replica> = unsafe { NativeField::new(jni_str!("__reader")) };

/// The native part of `Log.Writer`.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const WRITER: NativeField<JavaWriter> = unsafe { NativeField::new(jni_str!("__writer")) };

fn throw(env: &mut Env<'_>, failure: &Failure) -> Error {
    let class = match failure {
        Failure::Timeout(_) => jni_str!("java/util/concurrent/TimeoutException"),
        Failure::Read(_) => jni_str!("org/apache/mesos/Log$OperationFailedException"),
        Failure::Write(_) => jni_str!("org/apache/mesos/Log$WriterFailedException"),
    };
    throw_new(env, class, &failure.to_string())
}

fn position_of(env: &mut Env<'_>, position: &JObject<'_>) -> Result<u64> {
    let value = env.get_field(position, jni_str!("value"), jni_sig!("J"))?;
    Ok(value.j()?.cast_unsigned())
}

fn new_position<'l>(env: &mut Env<'l>, position: u64) -> Result<JObject<'l>> {
    let class = class(env, "org.apache.mesos.Log$Position")?;
    let value = JValue::Long(position.cast_signed());
    env.new_object(class, jni_sig!("(J)V"), &[value])
}

fn position_or_throw<'l>(
    env: &mut Env<'l>,
    result: std::result::Result<u64, Failure>,
) -> Result<JObject<'l>> {
    let position = result.map_err(|failure| throw(env, &failure))?;
    new_position(env, position)
}

fn new_entry<'l>((position, data): &(u64, Bytes), env: &mut Env<'l>) -> Result<JObject<'l>> {
    let position = new_position(env, *position)?;
    let data = env.byte_array_from_slice(data)?;
    let class = class(env, "org.apache.mesos.Log$Entry")?;
    let signature = jni_sig!("(Lorg/apache/mesos/Log$Position;[B)V");
    let arguments = [JValue::Object(&position), JValue::Object(&data)];
    env.new_object(class, signature, &arguments)
}

#[jni_mangle(
    "org.apache.mesos.Log",
    "initialize",
    "(ILjava/lang/String;Ljava/util/Set;)V"
)]
pub fn initialize_with_replicas(env: EnvUnowned<'_>) {
    refuse(
        env,
        "This libmesos.so keeps the log in ZooKeeper. Use a constructor of Log that takes its servers",
    );
}

#[jni_mangle(
    "org.apache.mesos.Log",
    "initialize",
    "(ILjava/lang/String;Ljava/lang/String;JLjava/util/concurrent/TimeUnit;Ljava/lang/String;)V"
)]
#[allow(clippy::too_many_arguments, reason = "those of the Java method")]
pub fn initialize_log<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    quorum: jint,
    path: JString<'l>,
    servers: JString<'l>,
    timeout: jlong,
    unit: JObject<'l>,
    znode: JString<'l>,
) {
    let (scheme, login) = Default::default();
    initialize_log_with_login(
        env, this, quorum, path, servers, timeout, unit, znode, scheme, login,
    );
}

/// The quorum is needless, since ZooKeeper has its own.
#[jni_mangle(
    "org.apache.mesos.Log",
    "initialize",
    "(ILjava/lang/String;Ljava/lang/String;JLjava/util/concurrent/TimeUnit;Ljava/lang/String;Ljava/lang/String;[B)V"
)]
#[allow(clippy::too_many_arguments, reason = "those of the Java method")]
pub fn initialize_log_with_login<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    _quorum: jint,
    path: JString<'l>,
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
        let log = Log::open(ensemble, path.try_to_string(env)?);
        let replica = log.and_then(|log| Ok(Replica::start(log)?));
        let replica = replica.map_err(|error| error.throw(env))?;
        LOG.set(env, &this, replica)
    });
}

#[jni_mangle("org.apache.mesos.Log", "finalize")]
pub fn finalize_log_object<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    LOG.finalize(env, &this, |_| {});
}

#[jni_mangle("org.apache.mesos.Log$Reader", "initialize")]
pub fn initialize_reader<'l>(env: EnvUnowned<'l>, this: JObject<'l>, log: JObject<'l>) {
    guarded(env, |env| {
        let replica = LOG.require(env, &log)?;
        READER.set(env, &this, replica)
    });
}

#[jni_mangle("org.apache.mesos.Log$Reader", "finalize")]
pub fn finalize_reader<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    READER.finalize(env, &this, |_| {});
}

#[jni_mangle("org.apache.mesos.Log$Reader")]
pub fn read<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    from: JObject<'l>,
    to: JObject<'l>,
    timeout: jlong,
    unit: JObject<'l>,
) -> JObject<'l> {
    guarded(env, |env| {
        let range = (position_of(env, &from)?, position_of(env, &to)?);
        let limit = duration(env, timeout, &unit)?;
        let entries = READER.require(env, &this)?.read(range, limit);
        let entries = entries.map_err(|failure| throw(env, &failure))?;
        list(env, &entries, new_entry)
    })
}

/// Runs a method that declares no exceptions.
fn bound<'l>(env: EnvUnowned<'l>, this: &JObject<'l>, select: fn(&Entries) -> u64) -> JObject<'l> {
    guarded(env, |env| {
        let position = READER.require(env, this)?.position(select);
        let position = position.map_err(|failure| crate::convert::throw(env, &failure))?;
        new_position(env, position)
    })
}

#[jni_mangle("org.apache.mesos.Log$Reader")]
pub fn beginning<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> JObject<'l> {
    bound(env, &this, Entries::beginning)
}

#[jni_mangle("org.apache.mesos.Log$Reader")]
pub fn ending<'l>(env: EnvUnowned<'l>, this: JObject<'l>) -> JObject<'l> {
    bound(env, &this, Entries::ending)
}

#[jni_mangle("org.apache.mesos.Log$Reader")]
pub fn catchup<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    timeout: jlong,
    unit: JObject<'l>,
) -> JObject<'l> {
    guarded(env, |env| {
        let limit = duration(env, timeout, &unit)?;
        let result = READER.require(env, &this)?.catch_up(limit);
        position_or_throw(env, result)
    })
}

#[jni_mangle("org.apache.mesos.Log$Writer", "initialize")]
pub fn initialize_writer<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    log: JObject<'l>,
    timeout: jlong,
    unit: JObject<'l>,
    retries: jint,
) {
    guarded(env, |env| {
        // One attempt has the time of all, so that reading a large log doesn't begin again.
        let attempts = u32::try_from(retries).unwrap_or(0);
        let limit = duration(env, timeout, &unit)?.saturating_mul(attempts);
        let writer = JavaWriter::elect(LOG.require(env, &log)?, limit);
        WRITER.set(env, &this, Arc::new(writer))
    });
}

#[jni_mangle("org.apache.mesos.Log$Writer", "finalize")]
pub fn finalize_writer<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    WRITER.finalize(env, &this, |_| {});
}

fn write<'l>(
    env: &mut Env<'l>,
    writer: &JObject<'_>,
    write: Write,
    (timeout, unit): (jlong, &JObject<'_>),
) -> Result<JObject<'l>> {
    let limit = duration(env, timeout, unit)?;
    let result = WRITER.require(env, writer)?.write(write, limit);
    position_or_throw(env, result)
}

#[jni_mangle("org.apache.mesos.Log$Writer")]
pub fn append<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    data: JByteArray<'l>,
    timeout: jlong,
    unit: JObject<'l>,
) -> JObject<'l> {
    guarded(env, |env| {
        let append = Write::Append {
            data: env.convert_byte_array(&data)?.into(),
            replaces: None,
        };
        write(env, &this, append, (timeout, &unit))
    })
}

#[jni_mangle("org.apache.mesos.Log$Writer")]
pub fn truncate<'l>(
    env: EnvUnowned<'l>,
    this: JObject<'l>,
    to: JObject<'l>,
    timeout: jlong,
    unit: JObject<'l>,
) -> JObject<'l> {
    guarded(env, |env| {
        let truncate = Write::Truncate(position_of(env, &to)?);
        write(env, &this, truncate, (timeout, &unit))
    })
}
