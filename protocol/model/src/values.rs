//! The values in tasks and executors, for clients that [may not read them](crate::acls::Acls::authorize_values).

use messages::v1::{
    CommandInfo, ContainerInfo, ExecutorInfo, HealthCheck, Task, TaskInfo, TaskStatus,
};

/// Shown in place of a value.
pub const HIDDEN: &str = "(hidden)";

/// A message that can contain commands, variables, files or URLs.
pub trait Values {
    /// Replaces those, and keeps the names of variables.
    fn hide_values(&mut self);
}

impl<T: Values> Values for Option<T> {
    fn hide_values(&mut self) {
        self.iter_mut().for_each(T::hide_values);
    }
}

impl<T: Values> Values for Box<T> {
    fn hide_values(&mut self) {
        T::hide_values(self);
    }
}

impl Values for CommandInfo {
    fn hide_values(&mut self) {
        self.arguments.clear();
        let variables = self
            .environment
            .iter_mut()
            .flat_map(|all| &mut all.variables);
        let values = variables.flat_map(|variable| &mut variable.value);
        let uris = self.uris.iter_mut().map(|uri| &mut uri.value);
        values.chain(uris).chain(&mut self.value).for_each(hide);
    }
}

impl Values for ContainerInfo {
    fn hide_values(&mut self) {
        // Docker's options can set variables.
        for parameter in self
            .docker
            .iter_mut()
            .flat_map(|docker| &mut docker.parameters)
        {
            hide(&mut parameter.value);
        }
    }
}

impl Values for HealthCheck {
    fn hide_values(&mut self) {
        self.command.hide_values();
        let paths = self.http.iter_mut().flat_map(|http| &mut http.path);
        paths.for_each(hide);
    }
}

impl Values for ExecutorInfo {
    fn hide_values(&mut self) {
        self.command.hide_values();
        self.container.hide_values();
        self.data = None;
        // The name of a command executor quotes its task's command.
        self.name.iter_mut().for_each(hide);
    }
}

impl Values for TaskInfo {
    fn hide_values(&mut self) {
        self.command.hide_values();
        self.container.hide_values();
        self.executor.hide_values();
        self.health_check.hide_values();
        self.check = None;
        self.data = None;
    }
}

impl Values for TaskStatus {
    fn hide_values(&mut self) {
        // Docker's executor sends the container's whole configuration.
        self.data = None;
    }
}

impl Values for Task {
    fn hide_values(&mut self) {
        self.container.hide_values();
        self.health_check.hide_values();
        self.statuses.iter_mut().for_each(Values::hide_values);
    }
}

fn hide(text: &mut String) {
    HIDDEN.clone_into(text);
}
