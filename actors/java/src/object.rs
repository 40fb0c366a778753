//! Java driver objects: the fields that Rust uses, and the user's object that they belong to.

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;

use jni::errors::{Error, ThrowRuntimeExAndDefault};
use jni::objects::JObject;
use jni::refs::Weak;
use jni::signature::{FieldSignature, MethodSignature};
use jni::strings::JNIStr;
use jni::{Env, EnvUnowned, JValue, JValueOwned, jni_sig, jni_str};

use crate::convert::{Argument, throw, throw_new};
use crate::life::{Life, Status};

type Result<T, E = Error> = std::result::Result<T, E>;

/// Local references that a callback needs at least.
const REFERENCES_PER_CALLBACK: usize = 16;

/// A method of the user's object.
#[derive(Debug)]
pub(crate) struct Method {
    pub(crate) name: &'static JNIStr,
    pub(crate) signature: MethodSignature<'static, 'static>,
}

/// The reason why a method of the user's object was not called, or did not return.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The program's Mesos classes may be older than the master.
    #[error("the program's classes of Mesos can't read an argument: {0}")]
    Argument(Error),
    #[error(transparent)]
    Method(#[from] Error),
}

/// A Java driver object that doesn't keep it in memory, and the field with the user's object.
#[derive(Debug)]
pub(crate) struct DriverObject {
    object: Weak<JObject<'static>>,
    field: &'static JNIStr,
    signature: FieldSignature<'static>,
}

impl DriverObject {
    pub(crate) fn new(
        env: &Env<'_>,
        object: &JObject<'_>,
        field: &'static JNIStr,
        signature: FieldSignature<'static>,
    ) -> Result<Self> {
        Ok(Self {
            object: env.new_weak_ref(object)?,
            field,
            signature,
        })
    }

    /// Starts a driver by `connect`, unless that was done before. Passes an error to the user's method `error`.
    pub(crate) fn start<E: Display>(
        &self,
        env: &Env<'_>,
        life: &Life,
        error: &Method,
        connect: impl FnOnce() -> Result<(), E>,
    ) -> Status {
        let previous = life.start();
        if previous != Status::NotStarted {
            return previous;
        }
        if let Err(reason) = connect()
            && life.abort() == Status::Running
        {
            // An exception was written to standard error.
            let _ = self.call(env, error, &[Argument::Text(reason.to_string())]);
        }
        life.status()
    }

    /// Calls a method of the user's object with the driver and `arguments`. Does nothing if the driver is
    /// no longer in use.
    ///
    /// # Errors
    ///
    /// If an argument can't be made, or if the method throws an exception, which is written to standard error.
    pub(crate) fn call(
        &self,
        env: &Env<'_>,
        method: &Method,
        arguments: &[Argument],
    ) -> Result<(), CallError> {
        let result = env.with_local_frame(REFERENCES_PER_CALLBACK, |env| {
            let Some(driver) = self.object.upgrade_local(env)? else {
                return Ok(());
            };
            let user = env.get_field(&driver, self.field, &self.signature)?.l()?;
            let mut values = vec![JValueOwned::Object(driver)];
            for argument in arguments {
                values.push(argument.to_java(env).map_err(CallError::Argument)?);
            }
            let values: Vec<JValue<'_>> = values.iter().map(JValueOwned::borrow).collect();
            env.call_method(&user, method.name, &method.signature, &values)?;
            Ok(())
        });
        if env.exception_check() {
            env.exception_describe();
            env.exception_clear();
        }
        result
    }
}

/// The field of a Java class that has a pointer to the native part of an object.
pub(crate) struct NativeField<T> {
    name: &'static JNIStr,
    native: PhantomData<T>,
}

#[allow(unsafe_code, reason = "Java can only keep a pointer")]
impl<T: Send + Sync> NativeField<T> {
    /// # Safety
    ///
    /// Only this type may write the field.
    pub(crate) const unsafe fn new(name: &'static JNIStr) -> Self {
        Self {
            name,
            native: PhantomData,
        }
    }

    /// Stores the native part of a new object.
    pub(crate) fn set(
        &self,
        env: &mut Env<'_>,
        object: &JObject<'_>,
        native: Arc<T>,
    ) -> Result<()> {
        let pointer = JValue::Long(Arc::into_raw(native) as i64);
        env.set_field(object, self.name, jni_sig!("J"), pointer)
    }

    fn pointer(&self, env: &mut Env<'_>, object: &JObject<'_>) -> Result<Option<*const T>> {
        let pointer = env.get_field(object, self.name, jni_sig!("J"))?.j()? as *const T;
        Ok(Some(pointer).filter(|pointer| !pointer.is_null()))
    }

    /// Returns the native part, or `None` if the object was not initialized.
    pub(crate) fn get(&self, env: &mut Env<'_>, object: &JObject<'_>) -> Result<Option<Arc<T>>> {
        let pointer = self.pointer(env, object)?;
        // SAFETY: the pointer is from `Arc::into_raw`. The field owns a reference until the finalizer takes it.
        Ok(pointer.map(|pointer| unsafe {
            Arc::increment_strong_count(pointer);
            Arc::from_raw(pointer)
        }))
    }

    /// Returns the native part. Throws an exception if there is none.
    pub(crate) fn require(&self, env: &mut Env<'_>, object: &JObject<'_>) -> Result<Arc<T>> {
        let reason = "the object was not made by libmesos.so, or was finalized";
        self.get(env, object)?.ok_or_else(|| throw(env, &reason))
    }

    /// Runs a native method that returns nothing. Errors and panics become Java exceptions.
    pub(crate) fn run<'l>(
        &self,
        mut env: EnvUnowned<'l>,
        object: &JObject<'l>,
        method: impl FnOnce(&mut Env<'l>, &Arc<T>) -> Result<()>,
    ) {
        env.with_env(|env| match self.get(env, object)? {
            Some(native) => method(env, &native),
            None => Ok(()),
        })
        .resolve::<ThrowRuntimeExAndDefault>();
    }

    /// Runs a native method that returns the status of a driver. One that was not initialized counts as aborted.
    pub(crate) fn run_for_status<'l>(
        &self,
        mut env: EnvUnowned<'l>,
        object: &JObject<'l>,
        method: impl FnOnce(&mut Env<'l>, &Arc<T>) -> Result<Status>,
    ) -> JObject<'l> {
        env.with_env(|env| {
            let status = match self.get(env, object)? {
                Some(native) => method(env, &native)?,
                None => Status::Aborted,
            };
            status.to_java(env)
        })
        .resolve::<ThrowRuntimeExAndDefault>()
    }

    /// Runs the finalizer of an object.
    pub(crate) fn finalize<'l>(
        &self,
        mut env: EnvUnowned<'l>,
        object: &JObject<'l>,
        finalize: impl FnOnce(&T),
    ) {
        env.with_env(|env| -> Result<()> {
            // A subclass can call it while the JVM does.
            let _guard = env.lock_obj(object)?;
            if let Some(pointer) = self.pointer(env, object)? {
                env.set_field(object, self.name, jni_sig!("J"), JValue::Long(0))?;
                // SAFETY: the pointer is from `Arc::into_raw`, and the field has lost it.
                let native = unsafe { Arc::from_raw(pointer) };
                finalize(&*native);
            }
            Ok(())
        })
        .resolve::<ThrowRuntimeExAndDefault>();
    }
}

/// Runs a native method. Errors and panics become Java exceptions.
pub(crate) fn guarded<'l, T: Default>(
    mut env: EnvUnowned<'l>,
    method: impl FnOnce(&mut Env<'l>) -> Result<T>,
) -> T {
    env.with_env(method).resolve::<ThrowRuntimeExAndDefault>()
}

/// Runs a native method that this library doesn't support. `message` says what to use instead.
pub(crate) fn refuse(env: EnvUnowned<'_>, message: &str) {
    let class = jni_str!("java/lang/UnsupportedOperationException");
    guarded::<()>(env, |env| Err(throw_new(env, class, message)));
}

/// Returns an object from a field that older classes don't have.
pub(crate) fn newer_field<'l>(
    env: &mut Env<'l>,
    object: &JObject<'_>,
    field: &JNIStr,
    signature: FieldSignature<'static>,
) -> Result<Option<JValueOwned<'l>>> {
    match env.get_field(object, field, signature) {
        Ok(value) => Ok(Some(value)),
        Err(Error::FieldNotFound { .. }) => {
            env.exception_clear();
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
