//! The keys that stand for options of `docker run`.

use std::collections::BTreeMap;

use scheduler_core::spec::units::megabytes;
use scheduler_core::spec::{ExtraHost, ImageSettings, Tmpfs, Ulimit};
use serde_json::{Value, json};

use crate::field::Field;

const KEYS: [&str; 11] = [
    "cap_drop",
    "extra_hosts",
    "hostname",
    "init",
    "pids_limit",
    "read_only",
    "shm_size",
    "stop_signal",
    "tmpfs",
    "ulimits",
    "working_dir",
];

/// The highest mode of a folder, with the sticky bit and that for its group.
const MAX_MODE: u32 = 0o3777;

pub(super) fn read(field: &Field<'_>) -> ImageSettings {
    if !field.has("image") {
        for key in KEYS {
            field.get(key).forbid("needs an 'image'");
        }
    }
    ImageSettings {
        hostname: field
            .get("hostname")
            .gives("image_settings/hostname")
            .filled(),
        init: field.get("init").flag().filter(|_| field.has("image")),
        read_only: field.get("read_only").is_on(),
        shm_megabytes: size(&field.get("shm_size").gives("image_settings/shm")),
        tmpfs: all_tmpfs(&field.get("tmpfs").gives("image_settings/tmpfs")),
        ulimits: field
            .get("ulimits")
            .gives("image_settings/ulimits")
            .entries()
            .filter_map(|(name, it)| Some((name, ulimit(&it)?)))
            .collect(),
        working_dir: field.get("working_dir").parse("an absolute path", |it| {
            (it.starts_with('/') && !it.contains('\0')).then(|| it.to_owned())
        }),
        cap_drop: (field
            .get("cap_drop")
            .gives("image_settings/cap_drop")
            .one_or_more()
            .iter())
        .filter_map(Field::text)
        .map(|name| name.to_uppercase().trim_start_matches("CAP_").to_owned())
        .collect(),
        pids_limit: (field.get("pids_limit").gives("image_settings/pids_limit")).whole(),
        stop_signal: field
            .get("stop_signal")
            .parse("a signal such as SIGQUIT", |text| {
                let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"+-".contains(&byte);
                (!text.is_empty() && text.bytes().all(is_plain)).then(|| text.to_owned())
            }),
        extra_hosts: (field
            .get("extra_hosts")
            .gives("image_settings/extra_hosts")
            .one_or_more()
            .iter())
        .filter_map(extra_host)
        .collect(),
    }
}

fn extra_host(field: &Field<'_>) -> Option<ExtraHost> {
    let parsed = ExtraHost::try_from(field.text()?);
    parsed.map_err(|error| field.refuse(error.to_string())).ok()
}

fn size(field: &Field<'_>) -> Option<u32> {
    let size = field.parse("megabytes, or a size such as 2GB", |text| {
        let size = megabytes(text)?.ceil();
        (0.0..=f64::from(u32::MAX))
            .contains(&size)
            .then_some(size as u32)
    });
    if size > Some(1 << 20) {
        field.warn("is more than a terabyte: a number means megabytes, not bytes");
    }
    size
}

fn all_tmpfs(list: &Field<'_>) -> BTreeMap<String, Tmpfs> {
    let mut all = BTreeMap::new();
    for item in list.one_or_more() {
        if let Some((path, options)) = tmpfs(&item)
            && all.insert(path, options).is_some()
        {
            item.refuse("has the path of an earlier one");
        }
    }
    all
}

fn tmpfs(field: &Field<'_>) -> Option<(String, Tmpfs)> {
    let path = |field: &Field<'_>| {
        let wanted = "a path such as /run, or {path: /run, size: 64MB, mode: 1777}";
        field.parse(wanted, |it| {
            (!it.contains(':')).then(|| it.trim_end_matches('/').to_owned())
        })
    };
    if !field.value.is_object() {
        return Some((path(field)?, Tmpfs::default()));
    }
    let options = Tmpfs {
        megabytes: size(&field.get("size")),
        mode: field
            .get("mode")
            .parse("a mode such as 755 or 1777", |text| {
                let mode = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok();
                mode.filter(|it| *it <= MAX_MODE)
            }),
        uid: field.get("uid").whole().unwrap_or(0),
        gid: field.get("gid").whole().unwrap_or(0),
        exec: field.get("exec").is_on(),
    };
    Some((path(&field.get("path").required())?, options))
}

fn ulimit(field: &Field<'_>) -> Option<Ulimit> {
    let value = |field: &Field<'_>| {
        field.parse("a whole number or 'unlimited'", |text| match text {
            "unlimited" | "-1" => Some(Ulimit::UNLIMITED),
            // Docker takes no more.
            text => u64::try_from(text.parse::<i64>().ok()?).ok(),
        })
    };
    if !field.value.is_object() {
        let both = value(&field.clone().required())?;
        return Some(Ulimit {
            soft: both,
            hard: both,
        });
    }
    let [soft, hard] = ["soft", "hard"].map(|key| value(&field.get(key).required()));
    Some(Ulimit {
        soft: soft?,
        hard: hard?,
    })
}

pub(super) fn write(settings: &ImageSettings) -> Value {
    let ulimits = settings.ulimits.iter();
    let ulimits = ulimits.map(|(name, it)| (name, write_ulimit(*it)));
    json!({
        "hostname": settings.hostname,
        "init": settings.init,
        "read_only": settings.read_only.then_some(true),
        "shm_size": settings.shm_megabytes,
        "tmpfs": settings.tmpfs.iter().map(|(path, it)| write_tmpfs(path, it)).collect::<Value>(),
        "ulimits": ulimits.collect::<Value>(),
        "working_dir": settings.working_dir,
        "cap_drop": settings.cap_drop,
        "pids_limit": settings.pids_limit,
        "stop_signal": settings.stop_signal,
        "extra_hosts": settings.extra_hosts,
    })
}

fn write_tmpfs(path: &str, tmpfs: &Tmpfs) -> Value {
    if *tmpfs == Tmpfs::default() {
        return json!(path);
    }
    json!({
        "path": path,
        "size": tmpfs.megabytes,
        "mode": tmpfs.mode.map(|it| format!("{it:03o}")),
        "uid": Some(tmpfs.uid).filter(|it| *it != 0),
        "gid": Some(tmpfs.gid).filter(|it| *it != 0),
        "exec": tmpfs.exec.then_some(true),
    })
}

fn write_ulimit(limit: Ulimit) -> Value {
    let [soft, hard] = [limit.soft, limit.hard].map(|value| match value {
        Ulimit::UNLIMITED => json!("unlimited"),
        value => json!(value),
    });
    if soft == hard {
        soft
    } else {
        json!({"soft": soft, "hard": hard})
    }
}
