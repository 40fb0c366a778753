//! The master's handlers: one file per kind of input, each with its tests.

mod accept;
mod acknowledge;
mod agent_update;
mod claims;
mod configure;
mod conversion;
mod decline;
mod drain;
mod executor;
mod framework_exit;
mod gone;
mod idle_offers;
mod inverse_offers;
mod kept_places;
mod kill;
mod launch;
mod launch_group;
mod lifecycle;
mod liveness;
mod login;
mod maintenance;
mod make_offers;
mod message;
mod operation_status;
mod operator;
mod quota;
mod reconcile;
mod reconcile_operations;
mod recovery;
mod register;
mod registry_gc;
mod removal;
mod report_room;
mod reregister;
mod roles;
mod room;
mod scheduler_call;
mod status_update;
mod subscribe;
mod subscription;
mod succession;
mod teardown;
mod update_framework;
mod weights;
mod written;

#[cfg(test)]
mod operation_scripts;
#[cfg(test)]
mod scripts;

pub(crate) use configure::WaitingChange;
pub(crate) use make_offers::url_of;
