//! Adds the balancer's tagged fields to the controller's responses.
//!
//! The channel sits between the authorizer and the controller. It handles a field only after the
//! controller has responded successfully, which proves that the client is authorized and that this
//! node is the active controller.

use std::sync::Arc;

use ottla_balancer::status::{BalanceRequest, BalancerStatus};
use ottla_broker::{ControllerChannel, ControllerFuture, Requester};
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{RequestBody, ResponseBody};

use super::BalancerLink;
use crate::quorum::QuorumHandle;

/// The controller in this process, together with its balancer.
pub(crate) struct BalancerChannel {
    pub quorum: Arc<QuorumHandle>,
    pub link: Arc<BalancerLink>,
}

impl ControllerChannel for BalancerChannel {
    fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        let asks_for_status = matches!(&request, RequestBody::ListPartitionReassignments(list)
            if BalancerStatus::is_asked_for(&list.unknown_tagged_fields));
        let balance = match &request {
            // A malformed field is ignored, like an unknown one.
            RequestBody::AlterPartitionReassignments(alter) => {
                BalanceRequest::find(&alter.unknown_tagged_fields).ok().flatten()
            }
            _ => None,
        };
        let response = self.quorum.send(request, version, requester);
        if !asks_for_status && balance.is_none() {
            return response;
        }
        Box::pin(async move {
            let mut response = response.await?;
            // The strings are short, so encoding cannot fail.
            match (&mut response, balance) {
                (ResponseBody::ListPartitionReassignments(list), _) => {
                    list.unknown_tagged_fields.extend(self.link.status().await.field().ok());
                    list.unknown_tagged_fields.sort_by_key(|field| field.tag);
                }
                (ResponseBody::AlterPartitionReassignments(alter), Some(balance)) => {
                    alter
                        .unknown_tagged_fields
                        .extend(self.link.balance(balance).await.field().ok());
                }
                _ => {}
            }
            Ok(response)
        })
    }
}
