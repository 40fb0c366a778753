//! The machine's GPUs, and the files of their driver.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use crate::command::DEFAULT_PATH;
use crate::isolator::IsolatorError;

/// The folder in which the driver describes each GPU, under its PCI address.
const DESCRIPTIONS: &str = "proc/driver/nvidia/gpus";
/// The devices that every user of a GPU needs.
const CONTROLS: [&str; 2] = ["dev/nvidiactl", "dev/nvidia-uvm"];
/// The devices that only some drivers have.
const OPTIONAL_CONTROLS: [&str; 2] = ["dev/nvidia-uvm-tools", "dev/nvidia-modeset"];
/// The driver's programs that are of use in a container.
const PROGRAMS: [&str; 5] = [
    "nvidia-smi",
    "nvidia-debugdump",
    "nvidia-persistenced",
    "nvidia-cuda-mps-control",
    "nvidia-cuda-mps-server",
];
/// Parts of the names of the driver's libraries. They must have the version of the kernel's module, so images lack them.
const LIBRARIES: [&str; 6] = [
    "libcuda.so",
    "libcudadebugger.so",
    "libnvcuvid.so",
    "libnvoptix.so",
    "libnvidia-",
    "_nvidia.so",
];

/// The GPUs that an agent offers.
#[derive(Debug, Clone, Default)]
pub struct Gpus {
    root: PathBuf,
    /// Their minor numbers.
    pub(super) offered: Vec<u32>,
    pub(super) controls: Vec<PathBuf>,
    pub(super) programs: Vec<PathBuf>,
    pub(super) libraries: Vec<PathBuf>,
}

impl Gpus {
    /// Finds the GPUs of the machine whose files are below `root`, which is `/` outside of tests. There are none without
    /// NVIDIA's driver. `indexes` are those of `--nvidia_gpu_devices`, and `count` is `gpus` in `--resources`. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if the flags contradict each other or the machine, or if a device is missing.
    pub fn find(
        root: &Path,
        indexes: Option<&[usize]>,
        count: Option<usize>,
    ) -> Result<Self, IsolatorError> {
        if !root.join(CONTROLS[0]).exists() {
            // The driver is loaded, and its devices are created, at its first use.
            run(root, "nvidia-smi", &["-L"]);
        }
        let all = minor_numbers(&root.join(DESCRIPTIONS));
        if all.is_empty() {
            match indexes.is_some() || count > Some(0) {
                true => {
                    tracing::warn!("gpu/nvidia finds no driver or no GPU, so tasks with gpus fail")
                }
                false => tracing::info!("gpu/nvidia finds no GPU"),
            }
            return Ok(Self::default());
        }
        let mut gpus = Self {
            root: root.to_owned(),
            offered: select(&all, indexes, count).map_err(IsolatorError::Invalid)?,
            controls: CONTROLS.map(|it| root.join(it)).into(),
            programs: PROGRAMS.iter().filter_map(|it| locate(root, it)).collect(),
            libraries: libraries(&run(root, "ldconfig", &["-p"])),
        };
        if gpus.missing_device().is_some() {
            run(root, "nvidia-smi", &["-L"]);
            run(root, "nvidia-modprobe", &["-u", "-c", "0"]);
        }
        if let Some(device) = gpus.missing_device().filter(|_| gpus.count() > 0) {
            return Err(IsolatorError::Invalid(format!(
                "gpu/nvidia needs '{}', and neither nvidia-smi nor nvidia-modprobe has created it: check the driver",
                device.display()
            )));
        }
        let optional = OPTIONAL_CONTROLS.iter().map(|it| root.join(it));
        gpus.controls.extend(optional.filter(|it| it.exists()));
        if gpus.libraries.is_empty() {
            tracing::warn!(
                "`ldconfig -p` lists no library of NVIDIA's driver, so CUDA fails in images"
            );
        }
        tracing::info!(minor_numbers = ?gpus.offered, "gpu/nvidia offers {} GPUs", gpus.count());
        Ok(gpus)
    }

    /// Returns the number of GPUs.
    pub fn count(&self) -> usize {
        self.offered.len()
    }

    pub(super) fn device(&self, minor: u32) -> PathBuf {
        self.root.join(format!("dev/nvidia{minor}"))
    }

    fn missing_device(&self) -> Option<PathBuf> {
        let devices = self.offered.iter().map(|it| self.device(*it));
        devices.chain(self.controls.clone()).find(|it| !it.exists())
    }
}

/// Returns the minor numbers in the order of the PCI addresses, in which `nvidia-smi` counts GPUs.
fn minor_numbers(descriptions: &Path) -> Vec<u32> {
    let folders = fs::read_dir(descriptions).into_iter().flatten().flatten();
    let folders: BTreeSet<_> = folders.map(|it| it.path()).collect();
    let minor = |folder: PathBuf| {
        let text = fs::read_to_string(folder.join("information")).ok()?;
        let field = |name| {
            text.lines()
                .find_map(|it| Some(it.strip_prefix(name)?.trim()))
        };
        let is_excluded = field("GPU Excluded:").or(field("Blacklisted:")) == Some("Yes");
        field("Device Minor:")
            .filter(|_| !is_excluded)?
            .parse()
            .ok()
    };
    folders.into_iter().filter_map(minor).collect()
}

fn select(
    all: &[u32],
    indexes: Option<&[usize]>,
    count: Option<usize>,
) -> Result<Vec<u32>, String> {
    let found = all.len();
    let Some(indexes) = indexes else {
        let count = count.unwrap_or(found);
        let too_many = || format!("--resources has {count} gpus, but the machine has {found}");
        return all.get(..count).map(<[u32]>::to_vec).ok_or_else(too_many);
    };
    if let Some(count) = count.filter(|count| *count != indexes.len()) {
        let named = indexes.len();
        return Err(format!(
            "--resources has {count} gpus, but --nvidia_gpu_devices names {named}"
        ));
    }
    if indexes.iter().collect::<BTreeSet<_>>().len() < indexes.len() {
        return Err("--nvidia_gpu_devices names a GPU twice".to_owned());
    }
    let minor = |index: &usize| {
        let missing = || {
            format!(
                "--nvidia_gpu_devices names GPU {index}, but the machine has {found}, counted from 0"
            )
        };
        all.get(*index).copied().ok_or_else(missing)
    };
    indexes.iter().map(minor).collect()
}

/// Returns the driver's 64-bit libraries in lines such as `libcuda.so.1 (libc6,x86-64) => /lib64/libcuda.so.1`.
fn libraries(cache: &str) -> Vec<PathBuf> {
    let mut seen = BTreeSet::new();
    let libraries = cache.lines().filter_map(|line| {
        let (name, rest) = line.trim().split_once(" (")?;
        let (kind, path) = rest.split_once(") => ")?;
        let is_wanted = LIBRARIES.iter().any(|it| name.contains(it)) && kind.contains("64");
        (is_wanted && seen.insert(name)).then(|| PathBuf::from(path))
    });
    libraries.collect()
}

/// Finds a program in the agent's `PATH` or in the usual folders.
fn locate(root: &Path, program: &str) -> Option<PathBuf> {
    let own = env::var("PATH").unwrap_or_default();
    let folders = own.split(':').chain(DEFAULT_PATH.split(':'));
    let mut paths = folders.filter_map(|it| Some(root.join(it.strip_prefix('/')?).join(program)));
    paths.find(|it| it.is_file())
}

/// Returns the output of a program, which is empty if it is missing. Callers check the effect.
fn run(root: &Path, program: &str, arguments: &[&str]) -> String {
    let output = locate(root, program).and_then(|path| {
        let mut command = Command::new(path);
        command
            .args(arguments)
            .stdin(Stdio::null())
            .stderr(Stdio::inherit())
            .output()
            .ok()
    });
    String::from_utf8_lossy(&output.map(|it| it.stdout).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flags_select_gpus_by_their_index() {
        let all = [2, 3, 0];
        assert_eq!(select(&all, None, None), Ok(all.into()));
        assert_eq!(select(&all, None, Some(0)), Ok(vec![]));
        assert_eq!(select(&all, Some(&[2, 0]), Some(2)), Ok(vec![0, 2]));
        for (indexes, count, words) in [
            (None, Some(4), "the machine has 3"),
            (Some(&[0][..]), Some(2), "names 1"),
            (Some(&[1, 1][..]), None, "twice"),
            (Some(&[3][..]), None, "counted from 0"),
        ] {
            let error = select(&all, indexes, count).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn only_the_drivers_64_bit_libraries_are_taken() {
        let cache = "4 libs found in cache\n\
            \tlibcudart.so.12 (libc6,x86-64) => /cuda/libcudart.so.12\n\
            \tlibcuda.so.1 (libc6) => /lib/libcuda.so.1\n\
            \tlibcuda.so.1 (libc6,x86-64) => /lib64/libcuda.so.1\n\
            \tlibcuda.so.1 (libc6,x86-64) => /old/libcuda.so.1\n";
        assert_eq!(libraries(cache), [Path::new("/lib64/libcuda.so.1")]);
    }
}
