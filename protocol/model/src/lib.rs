//! Data types of Mesos and their validation: ids, resources, roles, attributes and task states.

// Clients still use fields that the protocol has deprecated.
#![allow(deprecated)]

pub mod abilities;
pub mod acls;
pub mod agent_name;
pub mod attributes;
pub mod batch;
pub mod capabilities;
pub mod certificate_role;
pub mod claims;
pub mod concealed;
pub mod docker_variables;
pub mod endpoint;
pub mod executor_words;
pub mod host_access;
pub mod host_secret;
pub mod ids;
pub mod image_container;
pub mod image_rules;
pub mod offer_constraints;
pub mod operation;
pub mod own_exit;
pub mod release;
pub mod resources;
pub mod role;
pub mod sandbox;
pub mod secrets;
pub mod task_reason;
pub mod task_state;
pub mod teams;
pub mod text;
pub mod uploads;
pub mod usage;
pub mod uuid;
pub mod validation;
pub mod values;

pub use ids::{AgentId, ContainerId, ExecutorId, FrameworkId, OfferId, OperationId, TaskId};
pub use resources::{
    Quantities, Ranges, Resource, ResourceError, Resources, Scalar, Set, UNSIZED_VOLUME_LABEL,
};
pub use role::Role;
