//! Conversion of values and exceptions. Protobuf messages cross the boundary in their binary form.

use std::time::Duration;

use bytes::Bytes;
use jni::errors::{Error, Result};
use jni::objects::{JByteArray, JCollection, JObject};
use jni::strings::{JNIStr, JNIString};
use jni::sys::jlong;
use jni::{Env, JValue, JValueOwned, jni_sig, jni_str};
use messages::binary;
use messages::table::Described;

use crate::library::class;

/// Local references that an element of a collection needs while it is converted.
const REFERENCES_PER_ELEMENT: usize = 16;

/// An argument of a callback, or another value for Java.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Argument {
    Message(JavaMessage),
    /// A `java.util.List`.
    Messages(Vec<JavaMessage>),
    Text(String),
    /// A `java.util.List`.
    Texts(Vec<String>),
    Bytes(Bytes),
    Integer(i32),
}

/// An encoded message, and the name of its Java class.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct JavaMessage {
    class: &'static str,
    encoded: Bytes,
}

impl JavaMessage {
    /// Encodes a message for Java. The field names of `mesos` and `mesos.v1` differ, but not their
    /// encoding.
    pub(crate) fn new<T: Described>(class: &'static str, message: &T) -> Self {
        let encoded = binary::encode(message);
        Self { class, encoded }
    }

    fn to_java<'l>(&self, env: &mut Env<'l>) -> Result<JObject<'l>> {
        let class = class(env, self.class)?;
        let encoded = env.byte_array_from_slice(&self.encoded)?;
        let signature = format!("([B)L{};", self.class.replace('.', "/"));
        let signature = signature.parse::<jni::signature::RuntimeMethodSignature>()?;
        let arguments = [JValue::Object(&encoded)];
        env.call_static_method(
            class,
            jni_str!("parseFrom"),
            signature.method_signature(),
            &arguments,
        )?
        .l()
    }
}

impl Argument {
    /// Encodes a message for Java.
    pub(crate) fn message<T: Described>(class: &'static str, message: &T) -> Self {
        Self::Message(JavaMessage::new(class, message))
    }

    pub(crate) fn to_java<'l>(&self, env: &mut Env<'l>) -> Result<JValueOwned<'l>> {
        Ok(match self {
            Self::Message(message) => message.to_java(env)?.into(),
            Self::Messages(messages) => list(env, messages, JavaMessage::to_java)?.into(),
            Self::Texts(texts) => {
                list(env, texts, |text, env| Ok(env.new_string(text)?.into()))?.into()
            }
            Self::Text(text) => JObject::from(env.new_string(text)?).into(),
            Self::Bytes(bytes) => JObject::from(env.byte_array_from_slice(bytes)?).into(),
            Self::Integer(number) => JValueOwned::Int(*number),
        })
    }
}

/// Returns a `java.util.List` of converted elements.
pub(crate) fn list<'l, T>(
    env: &mut Env<'l>,
    elements: &[T],
    convert: impl for<'e> Fn(&T, &mut Env<'e>) -> Result<JObject<'e>>,
) -> Result<JObject<'l>> {
    let list = env.new_object(jni_str!("java/util/ArrayList"), jni_sig!("()V"), &[])?;
    for element in elements {
        env.with_local_frame(REFERENCES_PER_ELEMENT, |env| {
            let element = convert(element, env)?;
            env.as_cast::<JCollection<'_>>(&list)?.add(env, &element)
        })?;
    }
    Ok(list)
}

/// Reads a Java protobuf message.
pub(crate) fn message<T: Described>(env: &mut Env<'_>, message: &JObject<'_>) -> Result<T> {
    Ok(encoded(env, message)?.0)
}

/// Reads a Java protobuf message. Also returns its binary form, which may have fields that this version doesn't know.
pub(crate) fn encoded<T: Described>(
    env: &mut Env<'_>,
    message: &JObject<'_>,
) -> Result<(T, Bytes)> {
    let encoded = env
        .call_method(message, jni_str!("toByteArray"), jni_sig!("()[B"), &[])?
        .l()?;
    let encoded = env.cast_local::<JByteArray<'_>>(encoded)?;
    let encoded = env.convert_byte_array(encoded)?;
    match binary::decode(&encoded) {
        Ok(message) => Ok((message, encoded.into())),
        Err(error) => Err(throw(env, &error)),
    }
}

/// Throws a `RuntimeException`, and returns the error that says so.
pub(crate) fn throw(env: &mut Env<'_>, error: &impl ToString) -> Error {
    env.throw(error.to_string())
        .err()
        .unwrap_or(Error::JavaException)
}

/// Throws an exception of a class, and returns the error that says so.
pub(crate) fn throw_new(env: &mut Env<'_>, class: &JNIStr, message: &str) -> Error {
    let thrown = env.throw_new(class, JNIString::from(message));
    thrown.err().unwrap_or(Error::JavaException)
}

/// Converts a number and its `TimeUnit`. A negative time is zero.
pub(crate) fn duration(env: &mut Env<'_>, time: jlong, unit: &JObject<'_>) -> Result<Duration> {
    let time = [JValue::Long(time)];
    let nanos = env.call_method(unit, jni_str!("toNanos"), jni_sig!("(J)J"), &time)?;
    Ok(Duration::from_nanos(nanos.j()?.try_into().unwrap_or(0)))
}

/// Reads a Java protobuf message that may be null.
pub(crate) fn optional<T: Described>(env: &mut Env<'_>, object: &JObject<'_>) -> Result<Option<T>> {
    match object.is_null() {
        true => Ok(None),
        false => message(env, object).map(Some),
    }
}

/// Reads a collection of Java protobuf messages.
pub(crate) fn messages<T: Described>(env: &mut Env<'_>, all: &JObject<'_>) -> Result<Vec<T>> {
    elements(env, all, message)
}

/// Reads a collection of strings.
pub(crate) fn strings(env: &mut Env<'_>, all: &JObject<'_>) -> Result<Vec<String>> {
    elements(env, all, |env, element| {
        env.as_cast::<jni::objects::JString<'_>>(element)?
            .try_to_string(env)
    })
}

fn elements<T>(
    env: &mut Env<'_>,
    all: &JObject<'_>,
    convert: fn(&mut Env<'_>, &JObject<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    let all = env.as_cast::<JCollection<'_>>(all)?.to_array(env)?;
    (0..all.len(env)?)
        .map(|index| {
            env.with_local_frame(REFERENCES_PER_ELEMENT, |env| {
                let element = all.get_element(env, index)?;
                convert(env, &element)
            })
        })
        .collect()
}
