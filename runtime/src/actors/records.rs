//! The counts that the core keeps of its own work. Introspection reads them, and they change no message's fate.

pub(crate) mod activity;
pub(crate) mod drops;
pub(crate) mod flows;
pub(crate) mod waiting;

pub use self::activity::{Activity, Handled, Pending, Slowest};
pub(crate) use self::drops::clip;
pub use self::drops::{Drops, Reason};
pub use self::flows::{Flow, Flows, Place};
pub use self::waiting::{Kind, Waiting, name_of};
