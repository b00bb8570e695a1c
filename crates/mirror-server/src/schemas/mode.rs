//! Keeps the destination's registry in the mode `IMPORT`, in which it assigns no IDs, for as long as
//! any mirror imports schemas.
//!
//! The registry itself records that a mirror has set the mode, as the mode of a reserved subject
//! without versions. This marker is set first and removed last, so any broker can finish an
//! interrupted change, and a mode that an operator sets after the stop is left alone.

use ottla_mirror::state::{Mirror, Stored};
use ottla_registry::state::Mode;
use serde::Deserialize;
use serde_json::json;

use super::has_url;
use super::registry::{Registry, RegistryError};
use crate::host::HostParts;
use crate::source::MirrorError;

/// The marker's path. **The subject's name is a stored format.**
const MARKER: &str = "/mode/__ottla-mirror";

/// The modes of the default context and of all other contexts.
const MODES: [&str; 2] = ["/mode", "/mode/:.__GLOBAL:"];

/// Sets the mode `IMPORT`, unless an operator has made the registry read-only.
pub(super) async fn lock(host: &HostParts, registry: &Registry) -> Result<(), MirrorError> {
    registry.check_is_local(host).await?;
    for path in [MARKER].into_iter().chain(MODES) {
        match read(registry, path).await? {
            Some(Mode::Import) => {}
            _ if !is_importing(host) => break,
            None | Some(Mode::Readwrite) => {
                // Without `force`, the registry must be empty, and drops its soft-deleted versions.
                registry
                    .put(&format!("{path}?force=true"), &json!({ "mode": Mode::Import }))
                    .await?;
            }
            Some(_) => {
                return Err(MirrorError::Failed(format!(
                    "No schemas are imported, because the destination's schema registry is not in \
                     the mode READWRITE or IMPORT. Reset the mode with DELETE {path}."
                )));
            }
        }
    }
    Ok(())
}

/// Undoes [`lock`], unless a mirror still imports schemas.
pub(super) async fn unlock(host: &HostParts, registry: &Registry) -> Result<(), RegistryError> {
    if read(registry, MARKER).await?.is_none()
        || !registry.is_local(host).await?
        || is_importing(host)
    {
        return Ok(());
    }
    for path in MODES {
        if read(registry, path).await? == Some(Mode::Import) {
            registry.delete(path).await?;
        }
    }
    registry.delete(MARKER).await
}

/// Returns instructions for when [`unlock`] has failed and will not be retried.
pub(super) fn manual_unlock() -> String {
    format!(
        "If the registry is still in the mode IMPORT and no mirror imports schemas, send it DELETE \
         requests for {} and {MARKER}.",
        MODES.join(", ")
    )
}

fn is_importing(host: &HostParts) -> bool {
    let image = host.image();
    let mut mirrors = Mirror::all(&image).into_iter();
    mirrors.any(|(name, mirror)| has_url(&mirror.properties) && !Mirror::is_stopped(&image, name))
}

async fn read(registry: &Registry, path: &str) -> Result<Option<Mode>, RegistryError> {
    #[derive(Deserialize)]
    struct Response {
        mode: Mode,
    }
    Ok(registry.find::<Response>(path).await?.map(|response| response.mode))
}
