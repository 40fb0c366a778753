//! The methods of `org.apache.mesos.Executor`.

use jni::{jni_sig, jni_str};

use crate::object::Method;

pub(super) const REGISTERED: &Method = &Method {
    name: jni_str!("registered"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/ExecutorDriver;Lorg/apache/mesos/Protos$ExecutorInfo;Lorg/apache/mesos/Protos$FrameworkInfo;Lorg/apache/mesos/Protos$SlaveInfo;)V"
    ),
};

pub(super) const REREGISTERED: &Method = &Method {
    name: jni_str!("reregistered"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;Lorg/apache/mesos/Protos$SlaveInfo;)V"),
};

pub(super) const DISCONNECTED: &Method = &Method {
    name: jni_str!("disconnected"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;)V"),
};

pub(super) const LAUNCH_TASK: &Method = &Method {
    name: jni_str!("launchTask"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;Lorg/apache/mesos/Protos$TaskInfo;)V"),
};

pub(super) const KILL_TASK: &Method = &Method {
    name: jni_str!("killTask"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;Lorg/apache/mesos/Protos$TaskID;)V"),
};

pub(super) const FRAMEWORK_MESSAGE: &Method = &Method {
    name: jni_str!("frameworkMessage"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;[B)V"),
};

pub(super) const SHUTDOWN: &Method = &Method {
    name: jni_str!("shutdown"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;)V"),
};

pub(super) const ERROR: &Method = &Method {
    name: jni_str!("error"),
    signature: jni_sig!("(Lorg/apache/mesos/ExecutorDriver;Ljava/lang/String;)V"),
};
