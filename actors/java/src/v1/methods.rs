//! The methods of `org.apache.mesos.v1.scheduler.Scheduler`.

use jni::{jni_sig, jni_str};

use crate::object::Method;

pub(super) const CONNECTED: &Method = &Method {
    name: jni_str!("connected"),
    signature: jni_sig!("(Lorg/apache/mesos/v1/scheduler/Mesos;)V"),
};

pub(super) const DISCONNECTED: &Method = &Method {
    name: jni_str!("disconnected"),
    signature: jni_sig!("(Lorg/apache/mesos/v1/scheduler/Mesos;)V"),
};

pub(super) const RECEIVED: &Method = &Method {
    name: jni_str!("received"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/v1/scheduler/Mesos;Lorg/apache/mesos/v1/scheduler/Protos$Event;)V"
    ),
};
