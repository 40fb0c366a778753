//! The effect of [`Spec::concealed`] on tasks, and on the errors of their launches.

use model::concealed::{self, Setting};

use super::{Spec, VolumeSource};

impl Spec {
    /// Iterates over the settings that its tasks conceal.
    pub(crate) fn concealed_settings(&self) -> impl Iterator<Item = Setting> {
        let keys: [(Setting, &[&str]); 4] = [
            (Setting::Command, &["command", "entrypoint"]),
            (Setting::Image, &["image"]),
            (Setting::User, &["user"]),
            (Setting::Volumes, &["volumes"]),
        ];
        keys.into_iter()
            .filter(|(_, keys)| keys.iter().any(|it| self.concealed.contains(*it)))
            .map(|(setting, _)| setting)
    }

    /// Takes concealed values out of the error of a pull or a launch.
    pub(crate) fn conceal_in(&self, error: &str) -> String {
        let (task, mut values) = (&self.task, Vec::new());
        for setting in self.concealed_settings() {
            match setting {
                // Its words are too common, and only a task's own output quotes them.
                Setting::Command => {}
                Setting::Image => values.extend(task.image()),
                Setting::User => values.extend(task.user.as_deref()),
                Setting::Volumes => {
                    for volume in &task.volumes {
                        values.push(&volume.path);
                        if let VolumeSource::Host(path) = &volume.source {
                            values.push(path);
                        }
                    }
                }
            }
        }
        concealed::hide(error, values)
    }
}
