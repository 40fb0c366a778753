//! The native methods.

#![allow(unreachable_pub, reason = "the JVM calls them by their names")]

use std::sync::Arc;

use jni::errors::Result;
use jni::objects::{JByteArray, JObject, JString};
use jni::sys::jboolean;
use jni::{Env, EnvUnowned, jni_mangle, jni_sig, jni_str};
use messages::v1::scheduler::{Call, call};
use messages::v1::{TaskInfo, TaskStatus, offer};

use super::{Driver, Fields, with_defaults};
use crate::convert::{message, messages, optional, strings, throw};
use crate::driver_methods::driver_methods;
use crate::life::Status;
use crate::object::{DriverObject, NativeField, guarded, newer_field};

/// The native part of the Java class.
// SAFETY: nobody else writes the field.
#[allow(unsafe_code, reason = "Java can only keep a pointer")]
const DRIVER: NativeField<Driver> = unsafe { NativeField::new(jni_str!("__driver")) };

fn fields(env: &mut Env<'_>, this: &JObject<'_>) -> Result<Fields> {
    let framework = jni_sig!("Lorg/apache/mesos/Protos$FrameworkInfo;");
    let framework = env.get_field(this, jni_str!("framework"), framework)?.l()?;
    let master = env
        .get_field(this, jni_str!("master"), jni_sig!("Ljava/lang/String;"))?
        .l()?;
    let implicit = newer_field(
        env,
        this,
        jni_str!("implicitAcknowledgements"),
        jni_sig!("Z"),
    )?;
    let credential = newer_field(
        env,
        this,
        jni_str!("credential"),
        jni_sig!("Lorg/apache/mesos/Protos$Credential;"),
    )?;
    let roles = newer_field(
        env,
        this,
        jni_str!("suppressedRoles"),
        jni_sig!("Ljava/util/Collection;"),
    )?;
    Ok(Fields {
        framework: message(env, &framework)?,
        master: env.as_cast::<JString<'_>>(&master)?.try_to_string(env)?,
        implicit_acknowledgements: implicit.map_or(Ok(true), |it| it.z())?,
        credential: match credential {
            Some(credential) => optional(env, &credential.l()?)?,
            None => None,
        },
        suppressed_roles: match roles {
            Some(roles) if !roles.is_null() => strings(env, &roles.l()?)?,
            _ => Vec::new(),
        },
    })
}

#[jni_mangle("org.apache.mesos.MesosSchedulerDriver")]
pub fn initialize<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    guarded(env, |env| {
        let fields = fields(env, &this)?;
        let signature = jni_sig!("Lorg/apache/mesos/Scheduler;");
        let object = DriverObject::new(env, &this, jni_str!("scheduler"), signature)?;
        DRIVER.set(env, &this, Arc::new(Driver::new(object, fields)))
    });
}

#[jni_mangle("org.apache.mesos.MesosSchedulerDriver")]
pub fn finalize<'l>(env: EnvUnowned<'l>, this: JObject<'l>) {
    DRIVER.finalize(env, &this, Driver::finalize);
}

driver_methods! {
    "org.apache.mesos.MesosSchedulerDriver", DRIVER;

    fn start(env, driver) { driver.start(env) }

    fn stop(_, driver, failover: jboolean) { driver.stop(failover) }

    fn abort(_, driver) { driver.abort() }

    fn join(_, driver) { driver.life.join() }

    fn request_resources(env, driver, requests: JObject<'_>) {
        let request = Call {
            r#type: Some(call::Type::Request.into()),
            request: Some(call::Request { requests: messages(env, &requests)? }),
            ..Call::default()
        };
        driver.call("requestResources", |kit| kit.call(request))
    }

    #[java("launchTasks", "(Lorg/apache/mesos/Protos$OfferID;Ljava/util/Collection;Lorg/apache/mesos/Protos$Filters;)")]
    fn launch_tasks_on_one(env, driver, offer: JObject<'_>, tasks: JObject<'_>, filters: JObject<'_>) {
        let offers = vec![message(env, &offer)?];
        driver.accept(offers, launch(messages(env, &tasks)?), optional(env, &filters)?)
    }

    #[java("launchTasks", "(Ljava/util/Collection;Ljava/util/Collection;Lorg/apache/mesos/Protos$Filters;)")]
    fn launch_tasks(env, driver, offers: JObject<'_>, tasks: JObject<'_>, filters: JObject<'_>) {
        let offers = messages(env, &offers)?;
        driver.accept(offers, launch(messages(env, &tasks)?), optional(env, &filters)?)
    }

    #[java("acceptOffers", "(Ljava/util/Collection;Ljava/util/Collection;Lorg/apache/mesos/Protos$Filters;)")]
    fn accept_offers(env, driver, offers: JObject<'_>, operations: JObject<'_>, filters: JObject<'_>) {
        let offers = messages(env, &offers)?;
        driver.accept(offers, messages(env, &operations)?, optional(env, &filters)?)
    }

    fn decline_offer(env, driver, offer: JObject<'_>, filters: JObject<'_>) {
        let (offers, filters) = (vec![message(env, &offer)?], optional(env, &filters)?);
        driver.call("declineOffer", move |kit| kit.decline(offers, filters))
    }

    fn kill_task(env, driver, task: JObject<'_>) {
        let task = message(env, &task)?;
        driver.call("killTask", |kit| kit.kill(task, None, None))
    }

    #[java("reviveOffers", "()")]
    fn revive_offers(_, driver) {
        driver.post(|framework, _| framework.revive(Vec::new()))
    }

    #[java("reviveOffers", "(Ljava/util/Collection;)")]
    fn revive_roles(env, driver, roles: JObject<'_>) {
        match strings(env, &roles)? {
            // An empty list would mean all roles.
            roles if roles.is_empty() => driver.life.status(),
            roles => driver.post(|framework, _| framework.revive(roles)),
        }
    }

    #[java("suppressOffers", "()")]
    fn suppress_offers(_, driver) {
        driver.call("suppressOffers", |kit| kit.suppress(Vec::new()))
    }

    #[java("suppressOffers", "(Ljava/util/Collection;)")]
    fn suppress_roles(env, driver, roles: JObject<'_>) {
        match strings(env, &roles)? {
            roles if roles.is_empty() => driver.life.status(),
            roles => driver.call("suppressOffers", |kit| kit.suppress(roles)),
        }
    }

    fn acknowledge_status_update(env, driver, status: JObject<'_>) {
        let status: TaskStatus = message(env, &status)?;
        if driver.fields.implicit_acknowledgements {
            tracing::warn!("acknowledgeStatusUpdate has no effect: the driver does it by itself");
            driver.life.status()
        } else if status.uuid.is_none() {
            // Updates that the master made need none.
            driver.life.status()
        } else {
            driver.call("acknowledgeStatusUpdate", move |kit| kit.acknowledge(&status))
        }
    }

    fn send_framework_message(env, driver, executor: JObject<'_>, agent: JObject<'_>, data: JByteArray<'_>) {
        let (executor, agent) = (message(env, &executor)?, message(env, &agent)?);
        let data = env.convert_byte_array(data)?.into();
        driver.call("sendFrameworkMessage", |kit| kit.message(agent, executor, data))
    }

    fn reconcile_tasks(env, driver, tasks: JObject<'_>) {
        let statuses: Vec<TaskStatus> = messages(env, &tasks)?;
        let tasks = statuses.into_iter().map(|it| (it.task_id, it.agent_id)).collect();
        driver.call("reconcileTasks", |kit| kit.reconcile(tasks))
    }

    fn update_framework(env, driver, framework: JObject<'_>, roles: JObject<'_>) {
        update(env, driver, &framework, &roles, &JObject::null())?
    }

    fn update_framework_with_constraints(
        env, driver, framework: JObject<'_>, roles: JObject<'_>, constraints: JObject<'_>
    ) {
        update(env, driver, &framework, &roles, &constraints)?
    }
}

/// Returns the operations that launch these tasks.
fn launch(task_infos: Vec<TaskInfo>) -> Vec<offer::Operation> {
    vec![offer::Operation {
        r#type: Some(offer::operation::Type::Launch.into()),
        launch: Some(offer::operation::Launch { task_infos }),
        ..offer::Operation::default()
    }]
}

fn update(
    env: &mut Env<'_>,
    driver: &Driver,
    framework: &JObject<'_>,
    roles: &JObject<'_>,
    constraints: &JObject<'_>,
) -> Result<Status> {
    let framework = with_defaults(message(env, framework)?);
    let update = call::UpdateFramework {
        framework_info: framework.map_err(|error| throw(env, &error))?,
        suppressed_roles: strings(env, roles)?,
        offer_constraints: optional(env, constraints)?,
    };
    Ok(driver.post(|framework, _| framework.update_framework(update)))
}
