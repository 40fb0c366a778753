//! The values of a definition, any of which may be a password: its variables, files, URLs, commands and checks.

use model::values::HIDDEN;

use super::{Command, EnvValue, FileContent, Kind, Probe, Spec, Task};

impl Spec {
    /// Returns whether lists, differences and pages leave its values out, unless somebody asks for them.
    pub fn conceals_values(&self) -> bool {
        !self.concealed.is_empty()
    }

    /// Replaces its values, and keeps their names.
    pub fn hide_values(&mut self) {
        self.task.hide_values();
        // These have fields as they were written.
        self.notes.retain(|key, _| !key.starts_with('/'));
        match &mut self.kind {
            Kind::Service(service) => {
                for check in &mut service.health_checks {
                    if check.probe.is_command() {
                        check.probe = Probe::Command(HIDDEN.to_owned());
                    } else if let Probe::Http { path, .. } = &mut check.probe {
                        hide(path);
                    }
                }
                for check in &mut service.readiness_checks {
                    hide(&mut check.path);
                }
            }
            Kind::Job(job) => job.arguments.iter_mut().for_each(hide),
        }
    }
}

impl Task {
    fn hide_values(&mut self) {
        match &mut self.command {
            Command::OfImage => {}
            Command::Shell(text) => hide(text),
            Command::Arguments(words) => *words = vec![HIDDEN.to_owned()],
            Command::Program { program, arguments } => {
                hide(program);
                *arguments = vec![HIDDEN.to_owned()];
            }
        }
        for value in self.env.values_mut() {
            if let EnvValue::Text(text) = value {
                hide(text);
            }
        }
        for file in &mut self.files {
            if !matches!(
                file.content,
                FileContent::Secret(_) | FileContent::Upload(_)
            ) {
                file.content = FileContent::Text(HIDDEN.to_owned());
            }
        }
        for fetch in &mut self.fetch {
            hide(&mut fetch.uri);
        }
        // Docker's options can set variables.
        for (_, value) in self
            .container
            .iter_mut()
            .flat_map(|own| &mut own.parameters)
        {
            hide(value);
        }
        for container in self.pod.iter_mut().flat_map(|pod| &mut pod.containers) {
            container.task.hide_values();
        }
    }
}

fn hide(text: &mut String) {
    HIDDEN.clone_into(text);
}
