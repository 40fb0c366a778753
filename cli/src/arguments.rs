//! The arguments of programs that parse them as text.

/// Returns the process's arguments without the program's name. The error names one that is not UTF-8.
pub(crate) fn read() -> Result<Vec<String>, String> {
    let arguments = std::env::args_os().skip(1).map(|it| it.into_string());
    let arguments: Result<Vec<String>, std::ffi::OsString> = arguments.collect();
    arguments.map_err(|argument| format!("'{}' is not UTF-8", argument.to_string_lossy()))
}
