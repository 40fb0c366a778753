//! The native methods.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

use std::sync::Arc;

use jni::objects::{JByteArray, JObject};
use jni::{EnvUnowned, jni_mangle, jni_sig, jni_str};

use super::Driver;
use crate::convert::message;
use crate::driver_methods::driver_methods;
use crate::object::{DriverObject, NativeField, guarded};

/// The native part of the Java class.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const DRIVER: NativeField<Driver> = unsafe { NativeField::new(jni_str!("__driver")) };

#[jni_mangle("org.apache.mesos.MesosExecutorDriver")]
pub fn initialize<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    guarded(env, |env| {
        let signature = jni_sig!("Lorg/apache/mesos/Executor;");
        let object = DriverObject::new(env, &this, jni_str!("executor"), signature)?;
        DRIVER.set(env, &this, Arc::new(Driver::new(object)))
    });
}

#[jni_mangle("org.apache.mesos.MesosExecutorDriver")]
pub fn finalize<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    DRIVER.finalize(env, &this, Driver::finalize);
}

driver_methods! {
    "org.apache.mesos.MesosExecutorDriver", DRIVER;

    fn start(env, driver) { driver.start(env) }

    fn stop(_, driver) { driver.stop() }

    fn abort(_, driver) {
        driver.life.abort();
        driver.life.status()
    }

    fn join(_, driver) { driver.life.join() }

    fn send_status_update(env, driver, status: JObject<'_>) {
        let status = message(env, &status)?;
        driver.post(move |executor, context| executor.send_update(status, context))
    }

    fn send_framework_message(env, driver, data: JByteArray<'_>) {
        let data = env.convert_byte_array(data)?.into();
        driver.post(move |executor, context| executor.send_message(data, context))
    }
}
