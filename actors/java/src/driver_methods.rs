//! The common shape of the native methods of both drivers.

/// Exports methods of a driver's class, whose native part is in `$field`.
///
/// A method gets the environment, the native driver and then its Java arguments. Its body may use `?`,
/// and gives the driver's status. Its Java name is its own in camel case. For an overloaded method,
/// `#[java(…)]` gives the Java name and the types of the arguments.
macro_rules! driver_methods {
    ($class:literal, $field:ident; $(
        $(#[java($java_name:literal, $signature:literal)])?
        fn $name:ident($env:pat, $driver:ident $(, $argument:ident: $type:ty)*) $body:block
    )*) => {$(
        #[jni::jni_mangle($class $(, $java_name, $signature)?)]
        pub fn $name<'l>(
            env: jni::EnvUnowned<'l>,
            this: jni::objects::JObject<'l>,
            $($argument: $type),*
        ) -> jni::objects::JObject<'l> {
            $field.run_for_status(env, &this, |$env, $driver| {
                let status = $body;
                Ok(status)
            })
        }
    )*};
}

pub(crate) use driver_methods;
