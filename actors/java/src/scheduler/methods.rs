//! The methods of `org.apache.mesos.Scheduler`.

use jni::{jni_sig, jni_str};

use crate::object::Method;

pub(super) const REGISTERED: &Method = &Method {
    name: jni_str!("registered"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$FrameworkID;Lorg/apache/mesos/Protos$MasterInfo;)V"
    ),
};

pub(super) const REREGISTERED: &Method = &Method {
    name: jni_str!("reregistered"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$MasterInfo;)V"
    ),
};

pub(super) const DISCONNECTED: &Method = &Method {
    name: jni_str!("disconnected"),
    signature: jni_sig!("(Lorg/apache/mesos/SchedulerDriver;)V"),
};

pub(super) const RESOURCE_OFFERS: &Method = &Method {
    name: jni_str!("resourceOffers"),
    signature: jni_sig!("(Lorg/apache/mesos/SchedulerDriver;Ljava/util/List;)V"),
};

pub(super) const OFFER_RESCINDED: &Method = &Method {
    name: jni_str!("offerRescinded"),
    signature: jni_sig!("(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$OfferID;)V"),
};

pub(super) const STATUS_UPDATE: &Method = &Method {
    name: jni_str!("statusUpdate"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$TaskStatus;)V"
    ),
};

pub(super) const FRAMEWORK_MESSAGE: &Method = &Method {
    name: jni_str!("frameworkMessage"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$ExecutorID;Lorg/apache/mesos/Protos$SlaveID;[B)V"
    ),
};

pub(super) const SLAVE_LOST: &Method = &Method {
    name: jni_str!("slaveLost"),
    signature: jni_sig!("(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$SlaveID;)V"),
};

pub(super) const EXECUTOR_LOST: &Method = &Method {
    name: jni_str!("executorLost"),
    signature: jni_sig!(
        "(Lorg/apache/mesos/SchedulerDriver;Lorg/apache/mesos/Protos$ExecutorID;Lorg/apache/mesos/Protos$SlaveID;I)V"
    ),
};

pub(super) const ERROR: &Method = &Method {
    name: jni_str!("error"),
    signature: jni_sig!("(Lorg/apache/mesos/SchedulerDriver;Ljava/lang/String;)V"),
};
