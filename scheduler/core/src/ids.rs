//! The IDs that the scheduler gives out. Those of Mesos are in [`model::ids`].

model::id! {
    /// An instance's ID: `shop_web.instance-UUID`, or its task's ID for an attempt of a job.
    InstanceId
}
model::id! {
    /// A persistent volume's ID, which is its persistence ID in Mesos.
    VolumeId
}
model::id! {
    /// The ID of a move of volumes, a UUID.
    MoveId
}
model::id! {
    /// A deployment's ID, a UUID.
    DeploymentId
}
