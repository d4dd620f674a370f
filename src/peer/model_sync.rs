//! Lets a member that serves other models than its cluster learn of that, and get the texts (PROTOCOL K4).
//!
//! The member that accepts a connection refuses it with its models. If the dialer must adopt them,
//! it sends an empty frame, and gets the texts of the modules.

use super::PeerEvent;
use super::connect::{HANDSHAKE_TIMEOUT, write_opening};
use super::frame;
use super::greeting::OpeningFrame;
use super::server::PeerContext;
use crate::limits::{MODEL_TEXTS_BYTES_MAX, PEER_SNAPSHOT_STALL_S};
use crate::runtime::tasks::spawn_blocking;
use quorate_model::base::cluster::models::{ModelOffer, ServedModels};
use quorate_model::state::view::ClusterState;
use quorate_model::yang::libyang::ModelTexts;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(PEER_SNAPSHOT_STALL_S);

fn own_offer(cluster: &ClusterState) -> Option<&ModelOffer> {
    let own = cluster.members.iter().find(|it| it.incarnation == cluster.incarnation)?;
    own.offer.as_ref()
}

/// Refuses a member with other models for the reason `why`, and sends it the texts if it asks for them.
pub(super) async fn refuse(
    context: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
    why: String,
) -> anyhow::Result<()> {
    let served = context.agent.view().cluster.served_models;
    write_opening(stream, &OpeningFrame::OtherModels(served, why)).await?;
    frame::read(stream, 0, HANDSHAKE_TIMEOUT).await?;
    let schema = Arc::clone(&context.schema);
    let texts =
        spawn_blocking(move || serde_json::to_vec(&ModelTexts::from_schema(&schema))).await??;
    Ok(frame::write(stream, &texts, TRANSFER_TIMEOUT).await?)
}

/// Passes the models of a member to the agent, with their texts, if this node must adopt them.
pub(super) async fn fetch_if_preferred(
    context: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
    models: ServedModels,
) -> Result<(), frame::FrameError> {
    let view = context.agent.view();
    if !view.cluster.served_models.yield_to(models) {
        return Ok(());
    }
    let mut texts = None;
    if own_offer(&view.cluster).is_none_or(|offer| offer.schema_id != models.schema_id) {
        frame::write(stream, &[], HANDSHAKE_TIMEOUT).await?;
        texts = Some(frame::read(stream, MODEL_TEXTS_BYTES_MAX, TRANSFER_TIMEOUT).await?);
    }
    context.events.send(PeerEvent::OtherModels { models, texts }).await;
    Ok(())
}
