//! The counts that the core keeps of its own work. Introspection reads them, and they change no message's fate.

pub(crate) mod activity;
pub(crate) mod drops;
pub(crate) mod exits;
pub(crate) mod flows;
pub(crate) mod waiting;

pub(crate) use self::activity::{Activity, Pending};
pub(crate) use self::drops::clip;
pub(crate) use self::drops::{Drops, Reason};
pub(crate) use self::flows::{Flows, Place};
pub(crate) use self::waiting::{Kind, Waiting, name_of};
