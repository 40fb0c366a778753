//! Chooses the disk of a new persistent volume: the root disk, a path disk, or a whole mount disk.

use messages::v1::resource::disk_info::source::Type;
use model::resources::{Resource, Scalar};
use model::{Resources, Role};

use super::whole_match;
use crate::spec::{Constraint, DiskChoice, DiskKind, Operator, Task};

/// Finds disk space in one piece, since a volume has one reservation. Prefers the disks of `role`, and
/// then the smallest.
pub(super) fn find_disk(
    usable: &Resources,
    role: &Role,
    choice: &DiskChoice,
    megabytes: u64,
) -> Option<Resource> {
    let size = Scalar::round(megabytes as f64);
    let disks = usable
        .iter()
        .filter(|it| is_chosen(it, choice) && it.amount() >= Some(size));
    let disk = disks.min_by_key(|it| (it.reservation_role() != Some(role), it.amount()))?;
    Some(match choice.kind {
        DiskKind::Mount => disk.clone(),
        DiskKind::Root | DiskKind::Path => disk.with_amount(size),
    })
}

/// Returns whether an agent with these resources has the path and mount disks that a task needs.
pub(crate) fn has_disks(total: &Resources, task: &Task) -> bool {
    task.persistent_volumes().all(|(volume, megabytes)| {
        let (choice, size) = (task.disk_of(volume), Scalar::round(megabytes as f64));
        let chosen = || total.filter(|it| is_chosen(it, choice));
        match choice.kind {
            DiskKind::Root => true,
            DiskKind::Path => chosen().disk() >= size,
            DiskKind::Mount => chosen().iter().any(|it| it.amount() >= Some(size)),
        }
    })
}

fn is_chosen(disk: &Resource, choice: &DiskChoice) -> bool {
    let source = disk.disk().and_then(|it| it.source.as_ref());
    let (kind, root) = match source.map(|it| (it.r#type(), it)) {
        None => (DiskKind::Root, None),
        Some((Type::Path, source)) => (DiskKind::Path, source.path.as_ref().map(|it| it.root())),
        Some((Type::Mount, source)) => (DiskKind::Mount, source.mount.as_ref().map(|it| it.root())),
        Some(_) => return false,
    };
    let matches = |pattern: &str| {
        whole_match(pattern).is_some_and(|it| it.is_match(root.unwrap_or_default()))
    };
    let allows = |it: &Constraint| match &it.operator {
        Operator::Like(pattern) => matches(pattern),
        Operator::Unlike(pattern) => !matches(pattern),
        _ => true,
    };
    let most = choice.max_megabytes.map(|it| Scalar::round(it as f64));
    disk.name() == "disk"
        && kind == choice.kind
        && (most.is_none() || disk.amount() <= most)
        && choice.constraints.iter().all(allows)
}
