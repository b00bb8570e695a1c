//! Routes a request frame to its handler by its API key.
//!
//! As in Kafka, an unknown API, an unsupported version or a malformed body closes the connection.
//! Only ApiVersions responds to unsupported versions.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use ottla_wire::ErrorCode;
use ottla_wire::api::{ApiKey, Request, RequestBody, ResponseBody};
use ottla_wire::codec::{Message, Reader};
use ottla_wire::header::decode_request_header;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, DeleteShareGroupStateRequest, DescribeGroupsRequest,
    DescribeProducersRequest, DescribeTransactionsRequest, InitializeShareGroupStateRequest,
    OffsetFetchRequest, ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, StreamsGroupDescribeRequest,
    WriteShareGroupStateRequest,
};

use super::context::{Connection, RequestContext};
use super::delayed_produce::DelayedProduce;
use super::reply::{Completion, ReplyTo, RequestOutcome};
use crate::activity::{Changes, RequestedChanges};
use crate::api::records::fetch::FetchOutput;
use crate::api::records::share::ShareFetchOutput;
use crate::api::response_limits::check_duplicates;
use crate::api::{
    BROKER_APIS, CONTROLLER_APIS, access, cluster, configs, forwarded, groups, is_api_enabled,
    records, shares, telemetry, transactions,
};
use crate::audit::{self, Trigger};
use crate::broker::Broker;
use crate::metrics::requests::WorkTime;
use crate::quotas::throttle_time_mut;

/// Memory limit for a request's decoded array elements, enough for nearly a million partitions.
pub const REQUEST_ELEMENT_BYTES_MAX: usize = 64 << 20;

impl Broker {
    /// Handles one request frame (header and body, without the length prefix).
    pub async fn handle(&self, connection: &Arc<Connection>, frame: Bytes) -> Completion {
        match self.interceptor.get() {
            None => self.dispatch(connection, frame).await,
            Some(interceptor) => interceptor.intercept(self, connection, frame).await,
        }
    }

    /// Like [`Broker::handle`], but bypasses the interceptor.
    pub async fn dispatch(&self, connection: &Arc<Connection>, frame: Bytes) -> Completion {
        let mut reader = Reader::bounded(&frame, REQUEST_ELEMENT_BYTES_MAX);
        let start = match decode_request_header(&mut reader) {
            Ok(start) => start,
            Err(error) => return Completion::close(error.to_string()),
        };
        let api = start.api_key;
        let correlation_id = start.header.correlation_id;
        let context = RequestContext {
            connection: Arc::clone(connection),
            client_id: start.header.client_id,
            api,
            version: start.header.request_api_version,
            work_time: WorkTime::default(),
        };
        let reply_to = ReplyTo { api, version: context.version, correlation_id };
        let supported =
            if connection.is_controller_listener { CONTROLLER_APIS } else { BROKER_APIS };
        if !supported.contains(&api) || !is_api_enabled(self, api) {
            return Completion::close(format!("{api} is not supported on {}", connection.listener));
        }
        if !cluster::api_versions::versions(self, api).contains(&context.version) {
            if api == ApiKey::ApiVersions {
                let reply_to = ReplyTo { version: 0, ..reply_to };
                return Completion::Ready(reply_to.reply(&cluster::api_versions::unsupported()));
            }
            let version = context.version;
            return Completion::close(format!("version {version} of {api} is not supported"));
        }
        let call =
            Call { broker: self, context: &context, api, reply_to, frame_bytes: frame.len() };
        let response =
            pin!(async { call.route(&mut reader).await.unwrap_or_else(Completion::close) });
        self.requests.timed(api, self.clock.as_ref(), &context.work_time, response).await
    }
}

/// A request being dispatched to its handler.
struct Call<'a> {
    broker: &'a Broker,
    context: &'a RequestContext,
    api: ApiKey,
    reply_to: ReplyTo,
    /// Size of the request, including its header.
    frame_bytes: usize,
}

impl Call<'_> {
    /// Dispatches the request. An error is the reason for closing the connection.
    async fn route(&self, reader: &mut Reader<'_>) -> Result<Completion, String> {
        let broker = self.broker;
        let context = self.context;
        Ok(Completion::Ready(match self.api {
            ApiKey::Produce => {
                let request = self.read(reader)?;
                // A quota must not be able to hold back the audit log.
                let is_exempt = broker.is_audit_request(&request);
                let mut appended = records::produce(broker, context, request).await;
                appended.audited_caller = context.audited_producer(broker);
                if !is_exempt {
                    appended.set_throttle_time(self.throttle_producer(appended.expects_response()));
                }
                if !appended.is_complete() {
                    let connection = Arc::clone(&context.connection);
                    let delayed = DelayedProduce::new(self.reply_to, connection, appended);
                    return Ok(Completion::Delayed(Box::new(delayed)));
                }
                self.reply_to
                    .reply_to_produce(appended.take_outcome(broker, &context.connection.listener))
            }
            ApiKey::Fetch => {
                let FetchOutput { response, slices } =
                    records::fetch(broker, context, self.read(reader)?).await;
                self.reply_to.encode(&slices, |writer| response.encode(writer, context.version))
            }
            _ => self.route_boxed(reader).await?,
        }))
    }

    /// Dispatches any request other than Produce and Fetch. The crate that awaits a future compiles
    /// it, so this function keeps these handlers out of the crates that call the router.
    fn route_boxed<'a>(
        &'a self,
        reader: &'a mut Reader<'_>,
    ) -> Pin<Box<dyn Future<Output = Result<RequestOutcome, String>> + Send + 'a>> {
        Box::pin(self.route_other(reader))
    }

    async fn route_other(&self, reader: &mut Reader<'_>) -> Result<RequestOutcome, String> {
        let broker = self.broker;
        let context = self.context;
        Ok(match self.api {
            ApiKey::ShareFetch => {
                let request = self.read(reader)?;
                let ShareFetchOutput { response, slices } =
                    Box::pin(records::share_fetch(broker, context, request)).await;
                context.audit_share_fetch(broker, &response);
                self.reply_to.encode(&slices, |writer| response.encode(writer, context.version))
            }
            ApiKey::ShareAcknowledge => {
                self.boxed(records::share_acknowledge(broker, context, self.read(reader)?)).await
            }
            ApiKey::ListOffsets => {
                self.boxed(records::list_offsets(broker, context, self.read(reader)?)).await
            }
            ApiKey::DeleteRecords => {
                let handle = |request| records::delete_records(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }
            ApiKey::OffsetForLeaderEpoch => {
                let request = self.read(reader)?;
                self.boxed(records::offset_for_leader_epoch(broker, context, request)).await
            }
            ApiKey::DescribeProducers => {
                let request: DescribeProducersRequest = self.read(reader)?;
                check_duplicates(request.topics.iter().flat_map(|topic| {
                    topic.partition_indexes.iter().map(|index| (topic.name.as_str(), *index))
                }))?;
                self.boxed(records::describe_producers(broker, context, request)).await
            }

            ApiKey::JoinGroup => {
                self.boxed(groups::join_group(broker, context, self.read(reader)?)).await
            }
            ApiKey::SyncGroup => {
                self.boxed(groups::sync_group(broker, context, self.read(reader)?)).await
            }
            ApiKey::Heartbeat => {
                self.boxed(groups::heartbeat(broker, context, self.read(reader)?)).await
            }
            ApiKey::LeaveGroup => {
                self.boxed(groups::leave_group(broker, context, self.read(reader)?)).await
            }
            ApiKey::ConsumerGroupHeartbeat => {
                let request = self.read(reader)?;
                self.boxed(groups::consumer_group_heartbeat(broker, context, request)).await
            }
            ApiKey::OffsetCommit => {
                let request = self.read(reader)?;
                let handle = |request| groups::offset_commit(broker, context, request);
                if audit::is_offset_reset(&request) {
                    self.change(request, handle).await
                } else {
                    self.boxed(handle(request)).await
                }
            }
            ApiKey::OffsetFetch => {
                let request: OffsetFetchRequest = self.read(reader)?;
                groups::check_offset_fetch_duplicates(&request)?;
                self.boxed(groups::offset_fetch(broker, context, request)).await
            }
            ApiKey::OffsetDelete => {
                let handle = |request| groups::offset_delete(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }
            ApiKey::ListGroups => {
                context.audit_listing(broker);
                self.boxed(groups::list_groups(broker, context, self.read(reader)?)).await
            }
            ApiKey::DescribeGroups => {
                let request: DescribeGroupsRequest = self.read(reader)?;
                check_duplicates(&request.groups)?;
                self.boxed(groups::describe_groups(broker, context, request)).await
            }
            ApiKey::ConsumerGroupDescribe => {
                let request: ConsumerGroupDescribeRequest = self.read(reader)?;
                check_duplicates(&request.group_ids)?;
                self.boxed(groups::consumer_group_describe(broker, context, request)).await
            }
            ApiKey::ShareGroupHeartbeat => {
                let request = self.read(reader)?;
                self.boxed(groups::share_group_heartbeat(broker, context, request)).await
            }
            ApiKey::ShareGroupDescribe => {
                let request = self.read(reader)?;
                self.boxed(groups::share_group_describe(broker, context, request)).await
            }
            ApiKey::DescribeShareGroupOffsets => {
                let request = self.read(reader)?;
                self.boxed(groups::describe_share_group_offsets(broker, context, request)).await
            }
            ApiKey::AlterShareGroupOffsets => {
                let handle = |request| groups::alter_share_group_offsets(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }
            ApiKey::DeleteShareGroupOffsets => {
                let handle = |request| groups::delete_share_group_offsets(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }
            ApiKey::StreamsGroupHeartbeat => {
                let request = self.read(reader)?;
                self.boxed(groups::streams_group_heartbeat(broker, context, request)).await
            }
            ApiKey::StreamsGroupDescribe => {
                let request: StreamsGroupDescribeRequest = self.read(reader)?;
                check_duplicates(&request.group_ids)?;
                self.boxed(groups::streams_group_describe(broker, context, request)).await
            }
            ApiKey::StreamsGroupTopologyDescriptionUpdate => {
                let request = self.read(reader)?;
                let update = groups::streams_group_topology_description_update;
                self.reply(&update(broker, context, &request))
            }
            ApiKey::DeleteGroups => {
                let handle = |request| groups::delete_groups(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }

            ApiKey::InitProducerId => {
                let request = self.read(reader)?;
                self.boxed(transactions::init_producer_id(broker, context, request)).await
            }
            ApiKey::AddPartitionsToTxn => {
                let request = self.read(reader)?;
                self.boxed(transactions::add_partitions_to_txn(broker, context, request)).await
            }
            ApiKey::AddOffsetsToTxn => {
                let request = self.read(reader)?;
                self.boxed(transactions::add_offsets_to_txn(broker, context, request)).await
            }
            ApiKey::TxnOffsetCommit => {
                let request = self.read(reader)?;
                self.boxed(transactions::txn_offset_commit(broker, context, request)).await
            }
            ApiKey::EndTxn => {
                self.boxed(transactions::end_txn(broker, context, self.read(reader)?)).await
            }
            ApiKey::WriteTxnMarkers => {
                let request = self.read(reader)?;
                let handle = |request| transactions::write_txn_markers(broker, context, request);
                if broker.audit().is_some() && !context.is_from_broker(broker) {
                    self.change(request, handle).await
                } else {
                    self.boxed(handle(request)).await
                }
            }
            ApiKey::DescribeTransactions => {
                let request: DescribeTransactionsRequest = self.read(reader)?;
                check_duplicates(&request.transactional_ids)?;
                self.boxed(transactions::describe_transactions(broker, context, request)).await
            }
            ApiKey::ListTransactions => {
                let request = self.read(reader)?;
                context.audit_listing(broker);
                self.boxed(transactions::list_transactions(broker, context, request)).await
            }

            ApiKey::InitializeShareGroupState => {
                let request: InitializeShareGroupStateRequest = self.read(reader)?;
                self.boxed(shares::share_group_state(broker, context, request)).await
            }
            ApiKey::ReadShareGroupState => {
                let request: ReadShareGroupStateRequest = self.read(reader)?;
                self.boxed(shares::share_group_state(broker, context, request)).await
            }
            ApiKey::WriteShareGroupState => {
                let request: WriteShareGroupStateRequest = self.read(reader)?;
                self.boxed(shares::share_group_state(broker, context, request)).await
            }
            ApiKey::DeleteShareGroupState => {
                let request: DeleteShareGroupStateRequest = self.read(reader)?;
                self.boxed(shares::share_group_state(broker, context, request)).await
            }
            ApiKey::ReadShareGroupStateSummary => {
                let request: ReadShareGroupStateSummaryRequest = self.read(reader)?;
                self.boxed(shares::share_group_state(broker, context, request)).await
            }

            ApiKey::ApiVersions => {
                self.reply(&cluster::api_versions(broker, context, &self.read(reader)?))
            }
            ApiKey::Metadata => {
                self.boxed(cluster::metadata(broker, context, self.read(reader)?)).await
            }
            ApiKey::FindCoordinator => {
                self.boxed(cluster::find_coordinator(broker, context, self.read(reader)?)).await
            }
            ApiKey::DescribeCluster => {
                self.boxed(cluster::describe_cluster(broker, context, self.read(reader)?)).await
            }
            ApiKey::DescribeTopicPartitions => {
                let request = self.read(reader)?;
                self.reply(&cluster::describe_topic_partitions(broker, context, &request))
            }
            ApiKey::DescribeLogDirs => {
                self.boxed(cluster::describe_log_dirs(broker, context, self.read(reader)?)).await
            }
            ApiKey::AlterReplicaLogDirs => {
                let handle = |request| cluster::alter_replica_log_dirs(broker, context, request);
                self.change(self.read(reader)?, handle).await
            }
            ApiKey::DescribeAcls => {
                self.reply(&cluster::describe_acls(broker, context, &self.read(reader)?)?)
            }

            ApiKey::DescribeConfigs => {
                self.reply(&configs::describe_configs(broker, context, &self.read(reader)?)?)
            }
            ApiKey::ListConfigResources => {
                self.reply(&configs::list_config_resources(broker, context, &self.read(reader)?))
            }

            ApiKey::GetTelemetrySubscriptions => {
                let request = self.read(reader)?;
                self.reply(&telemetry::get_telemetry_subscriptions(broker, context, &request))
            }
            ApiKey::PushTelemetry => {
                self.reply(&telemetry::push_telemetry(broker, context, &self.read(reader)?))
            }

            ApiKey::SaslHandshake => {
                let _: SaslHandshakeRequest = self.read(reader)?;
                self.reply(&access::unexpected_handshake())
            }
            ApiKey::SaslAuthenticate => {
                let _: SaslAuthenticateRequest = self.read(reader)?;
                self.reply(&access::unexpected_authentication())
            }
            ApiKey::DescribeUserScramCredentials => {
                let request = self.read(reader)?;
                self.reply(&access::describe_user_scram_credentials(broker, context, &request))
            }
            ApiKey::DescribeClientQuotas => {
                self.reply(&access::describe_client_quotas(broker, context, &self.read(reader)?))
            }
            ApiKey::DescribeDelegationToken => {
                let request = self.read(reader)?;
                context.audit_listing(broker);
                self.reply(&access::describe_delegation_token(broker, context, &request))
            }

            // Every other supported API is forwarded to the controller.
            _ => Box::pin(self.forward(reader)).await?,
        })
    }

    async fn forward(&self, reader: &mut Reader<'_>) -> Result<RequestOutcome, String> {
        let request = RequestBody::decode(self.api, reader, self.context.version)
            .map_err(|error| self.malformed(&error))?;
        cluster::check_acl_codes(&request)?;
        let requested = RequestedChanges::from_request(&request);
        let send = |request| forwarded::forward(self.broker, self.context, request);
        let result = match self.broker.audit() {
            None => send(request).await,
            Some(audit) => {
                let image = Arc::clone(&self.broker.image());
                let send =
                    |request| send(request).map(|sent| sent.ok_or(ErrorCode::NetworkException));
                let caller = self.context.caller();
                let version = self.context.version;
                Box::pin(audit.forward(caller, Trigger::Explicit, request, version, &image, send))
                    .await
                    .ok()
            }
        };
        let response = result.ok_or_else(|| format!("{} could not be forwarded", self.api))?;
        if let Some(requested) = requested {
            let changes = Changes::from_response(self.api, &requested, &response);
            self.broker.activity.record_changes(self.context.requester(), changes);
        }
        Ok(self.throttled(response))
    }

    /// Like [`Call::boxed`], for a change that the broker makes itself and records in the audit log.
    fn change<R, F>(
        &self,
        request: R,
        handle: impl FnOnce(R) -> F,
    ) -> Pin<Box<impl Future<Output = RequestOutcome>>>
    where
        R: Clone + Into<RequestBody>,
        F: Future<Output: Message + Into<ResponseBody>>,
    {
        Box::pin(async move {
            let Some(audit) = self.broker.audit() else {
                return self.reply(&handle(request).await);
            };
            let body = request.clone().into();
            let version = self.context.version;
            let image = Arc::clone(&self.broker.image());
            let response = match audit.begin(self.context.caller(), &body, version, &image).await {
                Ok(pending) => {
                    let response = handle(request).await.into();
                    pending.finish(Ok(&response)).await;
                    response
                }
                Err(error) => audit::rejection(&body, version, &error)
                    .expect("every change that can be rejected has an error response"),
            };
            self.throttled(response)
        })
    }

    /// Records a produce request against its quotas and returns the throttle time. `acks=0`
    /// requests are exempt from the request time quota.
    fn throttle_producer(&self, expects_response: bool) -> i32 {
        let broker = self.broker;
        let context = self.context;
        let time_delay = if expects_response { broker.record_request_time(context) } else { 0 };
        let quota = &broker.quotas.produced_bytes;
        let bytes_delay = if quota.is_set() {
            quota.record(context, self.frame_bytes as f64, broker.monotonic_time())
        } else {
            0
        };
        broker.throttle(context, self.api, time_delay.max(bytes_delay))
    }

    /// Encodes a response with the larger of two throttle times: the controller's and that of the
    /// request time quota.
    fn throttled(&self, mut response: ResponseBody) -> RequestOutcome {
        let time_delay = self.broker.record_request_time(self.context);
        let field = throttle_time_mut(&mut response);
        let delay = time_delay.max(field.as_deref().copied().map_or(0, i64::from));
        let delay_ms = self.broker.throttle(self.context, self.api, delay);
        if let Some(field) = field {
            *field = delay_ms;
        }
        self.reply_to.encode(&[], |writer| response.encode(writer, self.context.version))
    }

    fn read<R: Request>(&self, reader: &mut Reader<'_>) -> Result<R, String> {
        R::decode(reader, self.context.version).map_err(|error| self.malformed(&error))
    }

    fn malformed(&self, error: &dyn std::fmt::Display) -> String {
        format!("malformed {} request, version {}: {error}", self.api, self.context.version)
    }

    fn reply(&self, response: &(impl Message + Into<ResponseBody>)) -> RequestOutcome {
        // Inter-broker marker requests are exempt from throttling.
        if self.api == ApiKey::WriteTxnMarkers || !self.broker.quotas.request_time.is_set() {
            return self.reply_to.reply(response);
        }
        self.throttled(response.clone().into())
    }

    /// Boxes a handler's future. Each request would otherwise allocate as much memory as the largest
    /// handler needs.
    fn boxed(
        &self,
        response: impl Future<Output = impl Message + Into<ResponseBody>>,
    ) -> Pin<Box<impl Future<Output = RequestOutcome>>> {
        Box::pin(async move { self.reply(&response.await) })
    }
}
