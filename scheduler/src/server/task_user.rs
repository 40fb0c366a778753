//! Ends a scheduler whose `--user` has no effect. Apache's master keeps the first user of a framework.

use messages::v1::FrameworkId;
use model::release::sort_key;
use runtime::Context;

use super::leader::Leader;

impl Leader {
    /// Asks a master of Apache Mesos for the user that it gives the framework's tasks.
    pub(super) fn check_user(&self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        let version = self.driver.master().map_or("", |master| master.version());
        if version.is_empty() || sort_key(version) >= sort_key(daemon::VERSION) {
            return;
        }
        let (cluster, id) = (self.cluster(context), Some(id.clone()));
        let kept_user = async move {
            let mut frameworks = cluster.frameworks().await.ok()?.frameworks.into_iter();
            let own = frameworks.find(|framework| framework.framework_info.id == id)?;
            Some(own.framework_info.user)
        };
        context.run(kept_user, |leader, kept_user, context| {
            let wanted = &leader.driver.framework_info().user;
            if let Some(kept) = kept_user.filter(|kept| kept != wanted) {
                let reason = format!(
                    "--user={wanted} has no effect, because this master keeps the scheduler's first user. Start with \
                     --user={kept}, and set `user` in each service"
                );
                leader.fail(reason, context);
            }
        });
    }
}
