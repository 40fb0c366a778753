//! Loading of the library, and `org.apache.mesos.MesosNativeLibrary`.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

use std::ffi::c_void;
use std::sync::{PoisonError, RwLock};

use jni::errors::{Result, ThrowRuntimeExAndDefault};
use jni::objects::{JClass, JClassLoader, JObject, JString, JThread};
use jni::refs::Weak;
use jni::strings::JNIString;
use jni::sys::{JNI_ERR, JNI_VERSION_1_2, jint};
use jni::vm::JavaVM;
use jni::{Env, EnvUnowned, JValue, jni_mangle, jni_sig, jni_str};

/// The version of Apache Mesos that the library replaces. Frameworks check it.
const VERSION: [i64; 3] = [1, 11, 0];

/// The class loader of the program's Mesos classes. Native threads only see those of the JVM itself.
static CLASS_LOADER: RwLock<Option<Weak<JClassLoader<'static>>>> = RwLock::new(None);

/// Called by the JVM when it has loaded the library.
#[allow(unsafe_code, reason = "the JVM looks for this name")]
#[unsafe(no_mangle)]
pub extern "system" fn JNI_OnLoad(vm: *mut jni::sys::JavaVM, _: *mut c_void) -> jint {
    // SAFETY: the JVM passes a pointer to itself.
    let vm = unsafe { JavaVM::from_raw(vm) };
    match vm.attach_current_thread(load) {
        Ok(()) => JNI_VERSION_1_2,
        Err(error) => {
            tracing::error!("can't load libmesos.so: {error}");
            JNI_ERR
        }
    }
}

fn load(env: &mut Env<'_>) -> Result<()> {
    // `MesosNativeLibrary.load` has set it to that of the Mesos classes.
    let loader = JThread::current_thread(env)?.get_context_class_loader(env)?;
    if !loader.is_null() {
        // There was another one if a program that has ended had loaded the library, too.
        let loader = env.new_weak_ref(&loader)?;
        *CLASS_LOADER.write().unwrap_or_else(PoisonError::into_inner) = Some(loader);
    }
    let library = class(env, "org.apache.mesos.MesosNativeLibrary")?;
    env.set_static_field(
        library,
        jni_str!("loaded"),
        jni_sig!("Z"),
        JValue::Bool(true),
    )
}

/// Returns a class of the program, such as `org.apache.mesos.Protos$Offer`.
pub(crate) fn class<'l>(env: &mut Env<'l>, name: &str) -> Result<JClass<'l>> {
    let loader = CLASS_LOADER.read().unwrap_or_else(PoisonError::into_inner);
    let loader = match &*loader {
        Some(loader) => loader.upgrade_local(env)?,
        None => None,
    };
    match loader {
        Some(loader) => {
            let name = JString::new(env, name)?;
            loader.load_class(env, &name)
        }
        None => env.find_class(JNIString::from(name.replace('.', "/"))),
    }
}

#[jni_mangle("org.apache.mesos.MesosNativeLibrary", "_version")]
pub fn version<'l>(mut env: EnvUnowned<'l>, _: JClass<'l>) -> JObject<'l> {
    env.with_env(|env| {
        let class = class(env, "org.apache.mesos.MesosNativeLibrary$Version")?;
        env.new_object(class, jni_sig!("(JJJ)V"), &VERSION.map(JValue::Long))
    })
    .resolve::<ThrowRuntimeExAndDefault>()
}
