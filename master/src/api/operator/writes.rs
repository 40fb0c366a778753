//! Operator calls that the master's actor handles.

use master_core::{Change, OperatorCall};
use messages::v1::master::{Call, call::Type};
use messages::v1::offer::{Operation, operation};
use model::AgentId;
use runtime::Handle;
use runtime::http::Responder;

use crate::actor::Master;
use crate::calls::{self, Audience};
use crate::media::Media;

/// Takes the content out of a validated call. Returns `None` if the call only reads.
pub(super) fn take_call(call: &mut Call) -> Option<OperatorCall> {
    Some(match call.r#type() {
        Type::Subscribe => OperatorCall::Subscribe,
        Type::Teardown => OperatorCall::Teardown(call.teardown.take()?.framework_id.into()),
        Type::MarkAgentGone => {
            OperatorCall::MarkAgentGone(call.mark_agent_gone.take()?.agent_id.into())
        }
        Type::KillTask => OperatorCall::KillTask(Box::new(call.kill_task.take()?)),
        _ => {
            return take_change(call)
                .map(OperatorCall::Configure)
                .or_else(|| take_operation(call));
        }
    })
}

fn take_change(call: &mut Call) -> Option<Change> {
    Some(match call.r#type() {
        Type::UpdateQuota => Change::UpdateQuota(call.update_quota.take()?),
        Type::SetQuota => Change::SetQuota(call.set_quota.take()?.quota_request),
        Type::RemoveQuota => Change::RemoveQuota(call.remove_quota.take()?.role),
        Type::UpdateWeights => Change::UpdateWeights(call.update_weights.take()?.weight_infos),
        Type::UpdateMaintenanceSchedule => {
            Change::UpdateSchedule(call.update_maintenance_schedule.take()?.schedule)
        }
        Type::StartMaintenance => Change::StartMaintenance(call.start_maintenance.take()?.machines),
        Type::StopMaintenance => Change::StopMaintenance(call.stop_maintenance.take()?.machines),
        Type::DrainAgent => Change::DrainAgent(call.drain_agent.take()?),
        Type::DeactivateAgent => {
            Change::DeactivateAgent(call.deactivate_agent.take()?.agent_id.into())
        }
        Type::ReactivateAgent => {
            Change::ReactivateAgent(call.reactivate_agent.take()?.agent_id.into())
        }
        _ => return None,
    })
}

fn take_operation(call: &mut Call) -> Option<OperatorCall> {
    Some(match call.r#type() {
        Type::ReserveResources => {
            let call = call.reserve_resources.take()?;
            let (source, resources) = (call.source, call.resources);
            operate(call.agent_id.into(), operation::Type::Reserve, |it| {
                it.reserve = Some(operation::Reserve { source, resources });
            })
        }
        Type::UnreserveResources => {
            let call = call.unreserve_resources.take()?;
            let resources = call.resources;
            operate(call.agent_id.into(), operation::Type::Unreserve, |it| {
                it.unreserve = Some(operation::Unreserve { resources });
            })
        }
        Type::CreateVolumes => {
            let call = call.create_volumes.take()?;
            let volumes = call.volumes;
            operate(call.agent_id.into(), operation::Type::Create, |it| {
                it.create = Some(operation::Create { volumes });
            })
        }
        Type::DestroyVolumes => {
            let call = call.destroy_volumes.take()?;
            let volumes = call.volumes;
            operate(call.agent_id.into(), operation::Type::Destroy, |it| {
                it.destroy = Some(operation::Destroy { volumes });
            })
        }
        Type::GrowVolume => {
            let call = call.grow_volume.take()?;
            let (volume, addition) = (call.volume, call.addition);
            operate(call.agent_id?.into(), operation::Type::GrowVolume, |it| {
                it.grow_volume = Some(operation::GrowVolume { volume, addition });
            })
        }
        Type::ShrinkVolume => {
            let call = call.shrink_volume.take()?;
            let (volume, subtract) = (call.volume, call.subtract);
            operate(call.agent_id?.into(), operation::Type::ShrinkVolume, |it| {
                it.shrink_volume = Some(operation::ShrinkVolume { volume, subtract });
            })
        }
        _ => return None,
    })
}

/// Returns the call for an operation on an agent. `fill` sets the field of its type.
pub(crate) fn operate(
    agent: AgentId,
    kind: operation::Type,
    fill: impl FnOnce(&mut Operation),
) -> OperatorCall {
    let mut operation = Box::<Operation>::default();
    operation.set_type(kind);
    fill(&mut operation);
    OperatorCall::Operate { agent, operation }
}

/// Passes a call to the master's actor, which responds.
pub(crate) fn pass_to_master(
    master: &Handle<Master>,
    call: OperatorCall,
    principal: Option<String>,
    media: Media,
    responder: Responder,
) {
    let waiting = calls::Call {
        responder,
        media,
        audience: Audience::Operator,
    };
    let call = calls::OperatorCall {
        call,
        principal,
        waiting,
    };
    master.send_from("operators", "operator call", call);
}
