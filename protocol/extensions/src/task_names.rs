//! The names under which people see the tasks of services and jobs.
//!
//! | | Name | ID of the task |
//! | --- | --- | --- |
//! | instance of a service | `shop/web@1a2b3c4d` | `shop_web.instance-1a2b3c4d-…._app.1` |
//! | container of a pod | `shop/web@1a2b3c4d/nginx` | `shop_web.instance-1a2b3c4d-….nginx.1` |
//! | run of a job | `shop/report@12` | `ct:1700000000000:0:shop:report:12` |
//!
//! The IDs have the forms of Marathon and Chronos, on which other tools rely. A name is derived
//! from the task alone, so no scheduler is asked. The attempts of a run have one name, and so have
//! the tasks of an instance that keeps its volumes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use messages::v1::Task;

/// Separates the service from the UUID in the ID of an instance.
const INSTANCE_INFIX: &str = ".instance-";

/// Stands in a task's ID where that of a pod has the container's name.
const NO_CONTAINER: &str = "_app";

/// Length of a UUID as text.
const UUID_BYTES: usize = 36;

/// Number of a UUID's first digits that name an instance.
const INSTANCE_DIGITS: usize = 8;

/// Maximum length of a task's ID. A longer one has no name, which bounds the work.
const MAX_ID_BYTES: usize = 512;

/// The name of a task of a service or job. It is displayed as `shop/web@1a2b3c4d`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskName {
    /// The service or job, such as `shop/web`.
    pub workload: String,
    /// The first digits of the instance's UUID, or the number of the job's run.
    pub instance: String,
    /// The container, in a pod.
    pub container: Option<String>,
    /// Whether the workload is a job.
    pub is_job: bool,
}

impl TaskName {
    /// Returns the name of a task, or `None` if it belongs to no service or job.
    pub fn of(task: &Task) -> Option<Self> {
        let discovery = task.discovery.as_ref().and_then(|it| it.name.as_deref());
        Self::from_wire(&task.task_id.value, discovery.unwrap_or(&task.name))
    }

    /// Returns the name of the task with this ID. `wire_name` is the name in its `DiscoveryInfo`, or
    /// else its own: `web.shop`. It shows which `_` of the ID stand for `/`. Given the own name of a
    /// pod's task, which is its container's, all of them are taken for `/`.
    pub fn from_wire(id: &str, wire_name: &str) -> Option<Self> {
        let mut name = Self::parse(id)?;
        if name.is_job {
            // The IDs of Chronos itself end with arguments, and its tasks have other names.
            let reversed = Vec::from_iter(name.workload.rsplit('/')).join(".");
            return (reversed == wire_name).then_some(name);
        }
        name.workload = path(&name.workload, wire_name)
            .or_else(|| (name.container.is_some()).then(|| name.workload.replace('_', "/")))?;
        Some(name)
    }

    /// Returns the name for the ID of a task or instance that is known to belong to `workload`.
    pub fn in_workload(workload: &str, id: &str) -> Option<Self> {
        Some(Self {
            workload: workload.to_owned(),
            ..Self::parse(id)?
        })
    }

    /// Returns whether a user's text selects the task. The text is its workload, or its name, in which
    /// the container and the last digits of a service's instance may be left out.
    pub fn is_selected_by(&self, text: &str) -> bool {
        let text = text.trim_matches('/');
        let Some((workload, rest)) = text.split_once('@') else {
            return text == self.workload;
        };
        let (instance, container) = match rest.split_once('/') {
            Some((instance, container)) => (instance, Some(container)),
            None => (rest, None),
        };
        let is_instance = match self.is_job {
            true => self.instance == instance,
            false => !instance.is_empty() && self.instance.starts_with(instance),
        };
        workload == self.workload
            && is_instance
            && container.is_none_or(|it| self.container.as_deref() == Some(it))
    }

    /// Returns whether its workload is below a group, such as `shop`.
    pub fn is_in_group(&self, group: &str) -> bool {
        let rest = self.workload.strip_prefix(group.trim_matches('/'));
        rest.is_some_and(|rest| rest.starts_with('/'))
    }

    /// Takes an ID apart. A service's name still has `_` for `/`.
    fn parse(id: &str) -> Option<Self> {
        if id.len() > MAX_ID_BYTES {
            return None;
        }
        match id.strip_prefix("ct:") {
            Some(rest) => Self::parse_run(rest),
            None => Self::parse_instance(id),
        }
    }

    /// Parses `DUE:ATTEMPT:NAME:RUN`.
    fn parse_run(text: &str) -> Option<Self> {
        let (due, rest) = text.split_once(':')?;
        let (attempt, rest) = rest.split_once(':')?;
        let (job, run) = rest.rsplit_once(':')?;
        [due, attempt, run]
            .into_iter()
            .all(is_number)
            .then(|| Self {
                workload: job.replace(':', "/"),
                instance: run.to_owned(),
                container: None,
                is_job: true,
            })
    }

    /// Parses `NAME.instance-UUID`, which `.CONTAINER.LAUNCH` follows in the ID of a task.
    fn parse_instance(id: &str) -> Option<Self> {
        id.match_indices(INSTANCE_INFIX).find_map(|(at, infix)| {
            let (uuid, rest) = id.get(at + infix.len()..)?.split_at_checked(UUID_BYTES)?;
            let is_uuid = uuid.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-');
            let container = match rest {
                "" => NO_CONTAINER,
                _ => {
                    let (container, launch) = rest.strip_prefix('.')?.rsplit_once('.')?;
                    is_number(launch).then_some(container)?
                }
            };
            is_uuid.then_some(Self {
                workload: id.get(..at)?.to_owned(),
                instance: uuid.get(..INSTANCE_DIGITS)?.to_owned(),
                container: (container != NO_CONTAINER).then(|| container.to_owned()),
                is_job: false,
            })
        })
    }
}

impl fmt::Display for TaskName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.workload, self.instance)?;
        self.container.iter().try_for_each(|it| write!(f, "/{it}"))
    }
}

/// Returns the name to show for any task: its [`TaskName`], or else the one from its framework.
pub fn shown(task: &Task) -> Cow<'_, str> {
    TaskName::of(task).map_or(task.name.as_str().into(), |it| it.to_string().into())
}

/// Returns the name to show for a task or instance of `workload`, or its ID if that has another form.
pub fn shown_in(workload: &str, id: &str) -> String {
    TaskName::in_workload(workload, id).map_or_else(|| id.to_owned(), |it| it.to_string())
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit())
}

/// Returns the path whose parts give `joined` with `_` between them, and `reversed` in reverse order
/// with `.` between them. A part may contain both characters.
fn path(joined: &str, reversed: &str) -> Option<String> {
    if joined.len() != reversed.len() {
        return None;
    }
    // The groups that fit both texts, by their length, which is where the next part starts.
    let mut groups = BTreeMap::from([(0, String::new())]);
    while let Some((start, group)) = groups.pop_first() {
        let (rest, reversed) = (joined.get(start..)?, reversed.get(..joined.len() - start)?);
        if rest == reversed {
            return Some(group + rest);
        }
        for (end, _) in rest.match_indices('_') {
            let part = rest.get(..end)?;
            if (reversed.strip_suffix(part)).is_some_and(|it| it.ends_with('.')) {
                let longer = || format!("{group}{part}/");
                groups.entry(start + end + 1).or_insert_with(longer);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "1a2b3c4d-0000-4000-8000-00000000abcd";

    fn named(id: &str, wire_name: &str) -> Option<String> {
        TaskName::from_wire(id, wire_name).map(|it| it.to_string())
    }

    #[test]
    fn a_service_gets_its_name_back_whatever_its_parts_contain() {
        for name in [
            "web",
            "shop/web",
            "my_shop/eu/web_1",
            "a.b/c.d",
            "a_b.a/x",
            "a/a_a/a",
            "x.instance-y/web",
        ] {
            let id = format!("{}.instance-{UUID}._app.3", name.replace('/', "_"));
            let wire_name = Vec::from_iter(name.rsplit('/')).join(".");
            assert_eq!(named(&id, &wire_name), Some(format!("{name}@1a2b3c4d")));
        }
    }

    #[test]
    fn containers_and_runs_have_names() {
        let id = format!("shop_my_pod.instance-{UUID}.nginx.1");
        assert_eq!(
            named(&id, "my_pod.shop").unwrap(),
            "shop/my_pod@1a2b3c4d/nginx"
        );
        assert_eq!(
            named("ct:1700000000000:2:shop:a_b:12", "a_b.shop").unwrap(),
            "shop/a_b@12"
        );
        let instance = format!("shop_db.instance-{UUID}");
        assert_eq!(shown_in("shop/db", &instance), "shop/db@1a2b3c4d");
    }

    #[test]
    fn tasks_of_other_frameworks_have_none() {
        assert_eq!(named("web-1", "web"), None);
        assert_eq!(named("web.instance-1", "web"), None);
        assert_eq!(named("ct:1700000000000:0:a:7", "ChronosTask:a"), None);
        assert_eq!(named(&format!("web.instance-{UUID}._app.1"), "é."), None);
    }

    #[test]
    fn a_text_selects_a_workload_an_instance_or_a_container() {
        let pod = TaskName::in_workload("shop/web", &format!("x.instance-{UUID}.nginx.1")).unwrap();
        for text in ["shop/web", "/shop/web", "shop/web@1a", "shop/web@1a/nginx"] {
            assert!(pod.is_selected_by(text), "{text}");
        }
        for text in ["shop", "web", "shop/web@", "shop/web@2", "shop/web@1a/n"] {
            assert!(!pod.is_selected_by(text), "{text}");
        }
        assert!(pod.is_in_group("shop") && !pod.is_in_group("sho"));
        let run = TaskName::in_workload("report", "ct:1:0:report:12").unwrap();
        assert!(run.is_selected_by("report@12") && !run.is_selected_by("report@1"));
    }
}
