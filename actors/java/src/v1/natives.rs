//! The native methods.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

use std::sync::Arc;

use jni::errors::Result;
use jni::objects::{JObject, JString};
use jni::{Env, EnvUnowned, jni_mangle, jni_sig, jni_str};

use super::Mesos;
use crate::convert::{encoded, optional, throw};
use crate::object::{DriverObject, NativeField, guarded};

/// The native part of both Java classes.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const MESOS: NativeField<Mesos> = unsafe { NativeField::new(jni_str!("__mesos")) };

fn start(env: &mut Env<'_>, this: &JObject<'_>) -> Result<()> {
    let master = jni_sig!("Ljava/lang/String;");
    let master = env.get_field(this, jni_str!("master"), master)?.l()?;
    let master = env.as_cast::<JString<'_>>(&master)?.try_to_string(env)?;
    let credential = jni_sig!("Lorg/apache/mesos/v1/Protos$Credential;");
    let credential = env
        .get_field(this, jni_str!("credential"), credential)?
        .l()?;
    let credential = optional(env, &credential)?;
    let scheduler = jni_sig!("Lorg/apache/mesos/v1/scheduler/Scheduler;");
    let object = DriverObject::new(env, this, jni_str!("scheduler"), scheduler)?;
    let mesos = Arc::new(Mesos::default());
    // The first callback may come before this method returns.
    MESOS.set(env, this, Arc::clone(&mesos))?;
    let started = mesos.start(object, &master, credential.as_ref());
    started.map_err(|error| throw(env, &error))
}

fn send_call<'l>(env: EnvUnowned<'l>, this: &JObject<'l>, call: &JObject<'l>) {
    MESOS.run(env, this, |env, mesos| {
        let (call, encoded) = encoded(env, call)?;
        mesos.send(&call, encoded);
        Ok(())
    });
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V1Mesos", "initialize")]
pub fn initialize_v1<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    guarded(env, |env| start(env, &this));
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V1Mesos", "finalize")]
pub fn finalize_v1<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    MESOS.finalize(env, &this, Mesos::finalize);
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V1Mesos", "send")]
pub fn send_v1<'l>(env: EnvUnowned<'l>, this: JObject<'l>, call: JObject<'l>) {
    send_call(env, &this, &call);
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V1Mesos")]
pub fn reconnect<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    MESOS.run(env, &this, |_, mesos| {
        mesos.reconnect();
        Ok(())
    });
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V0Mesos", "initialize")]
pub fn initialize_v0<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    guarded(env, |env| start(env, &this));
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V0Mesos", "finalize")]
pub fn finalize_v0<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    MESOS.finalize(env, &this, Mesos::finalize);
}

#[jni_mangle("org.apache.mesos.v1.scheduler.V0Mesos", "send")]
pub fn send_v0<'l>(env: EnvUnowned<'l>, this: JObject<'l>, call: JObject<'l>) {
    send_call(env, &this, &call);
}
