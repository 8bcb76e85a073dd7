//! The signals that stop a process.

use engram_platform::signals::Stops;

/// Ready on SIGTERM or SIGINT.
///
/// # Errors
/// When the handlers cannot be installed.
pub fn signals() -> std::io::Result<impl Future<Output = ()>> {
    let mut stops = Stops::listen()?;
    Ok(async move {
        let stop = stops.recv().await;
        tracing::info!("{}", stop.name());
    })
}
