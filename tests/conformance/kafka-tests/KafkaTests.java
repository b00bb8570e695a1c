import java.util.List;
import java.util.Map;
import java.util.Set;

/** Apache Kafka's own integration tests, of the newest release that publishes them all. */
public final class KafkaTests {
    private static final List<String> CLASSES = List.of(
        "kafka.server.ConsumerGroupDescribeRequestTest",
        "kafka.server.ConsumerGroupHeartbeatRequestTest",
        "kafka.server.ConsumerProtocolMigrationTest",
        "kafka.server.DeleteGroupsRequestTest",
        "kafka.server.DescribeGroupsRequestTest",
        "kafka.server.HeartbeatRequestTest",
        "kafka.server.JoinGroupRequestTest",
        "kafka.server.LeaveGroupRequestTest",
        "kafka.server.ListGroupsRequestTest",
        "kafka.server.OffsetCommitRequestTest",
        "kafka.server.OffsetDeleteRequestTest",
        "kafka.server.OffsetFetchRequestTest",
        "kafka.server.SyncGroupRequestTest",
        "kafka.server.TxnOffsetCommitRequestTest",
        "kafka.server.WriteTxnMarkersRequestTest",
        "org.apache.kafka.clients.TransactionsExpirationTest",
        "org.apache.kafka.clients.TransactionsWithMaxInFlightOneTest",
        "org.apache.kafka.clients.admin.AdminFenceProducersTest",
        "org.apache.kafka.clients.admin.DynamicGroupConfigIntegrationTest",
        "org.apache.kafka.clients.consumer.ConsumerIntegrationTest",
        "org.apache.kafka.clients.consumer.ConsumerTopicCreationTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerAssignTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerCallbackTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerCloseTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerCommitTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerFetchTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerPollTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerSubscriptionTest",
        "org.apache.kafka.clients.consumer.PlaintextConsumerTest",
        "org.apache.kafka.clients.consumer.ShareConsumerTest",
        "org.apache.kafka.clients.producer.ProducerCompressionTest",
        "org.apache.kafka.clients.producer.ProducerFailureHandlingTest",
        "org.apache.kafka.clients.producer.ProducerIdExpirationTest",
        "org.apache.kafka.clients.producer.ProducerIntegrationTest",
        "org.apache.kafka.server.log.LogAppendTimeTest",
        "org.apache.kafka.streams.integration.EOSUncleanShutdownIntegrationTest",
        "org.apache.kafka.streams.integration.EosIntegrationTest",
        "org.apache.kafka.streams.integration.GlobalKTableEOSIntegrationTest",
        "org.apache.kafka.streams.integration.HandlingSourceTopicDeletionIntegrationTest",
        "org.apache.kafka.streams.integration.IQv2EndpointToPartitionsIntegrationTest",
        "org.apache.kafka.streams.integration.IQv2IntegrationTest",
        "org.apache.kafka.streams.integration.InternalTopicIntegrationTest",
        "org.apache.kafka.streams.integration.JoinWithIncompleteMetadataIntegrationTest",
        "org.apache.kafka.streams.integration.KStreamRepartitionIntegrationTest",
        "org.apache.kafka.streams.integration.PurgeRepartitionTopicIntegrationTest",
        "org.apache.kafka.streams.integration.RebalanceIntegrationTest",
        "org.apache.kafka.streams.integration.RebalanceProtocolMigrationIntegrationTest",
        "org.apache.kafka.streams.integration.RebalanceTaskClosureIntegrationTest",
        "org.apache.kafka.streams.integration.RegexSourceIntegrationTest",
        "org.apache.kafka.streams.integration.RestoreIntegrationTest",
        "org.apache.kafka.streams.integration.SmokeTestDriverIntegrationTest",
        "org.apache.kafka.streams.integration.StandbyTaskCreationIntegrationTest",
        "org.apache.kafka.streams.integration.StandbyTaskEOSIntegrationTest",
        "org.apache.kafka.streams.integration.StandbyTaskEOSMultiRebalanceIntegrationTest",
        "org.apache.kafka.streams.integration.StreamTableJoinIntegrationTest",
        "org.apache.kafka.streams.integration.StreamsUncaughtExceptionHandlerIntegrationTest",
        "org.apache.kafka.tools.GroupsCommandTest",
        "org.apache.kafka.tools.consumer.group.DeleteConsumerGroupsTest",
        "org.apache.kafka.tools.consumer.group.DeleteOffsetsConsumerGroupCommandIntegrationTest",
        "org.apache.kafka.tools.consumer.group.DescribeConsumerGroupTest",
        "org.apache.kafka.tools.consumer.group.ListConsumerGroupTest",
        "org.apache.kafka.tools.consumer.group.ResetConsumerGroupOffsetTest",
        "org.apache.kafka.tools.streams.DeleteStreamsGroupOffsetTest",
        "org.apache.kafka.tools.streams.DeleteStreamsGroupTest",
        "org.apache.kafka.tools.streams.DescribeStreamsGroupTest",
        "org.apache.kafka.tools.streams.ListStreamsGroupTest",
        "org.apache.kafka.tools.streams.ResetStreamsGroupOffsetTest");

    /** Classes whose tests get as many brokers as they ask for. The others get one. */
    private static final Set<String> ON_CLUSTERS = Set.of("ShareConsumerTest");

    /** Why a node of Ottla need not pass some tests, and which. */
    private static final Map<String, List<String>> LEFT_OUT = Map.ofEntries(
        Map.entry(
            "expects things in the order of a hash table of Java",
            List.of(
                "ConsumerGroupDescribeRequestTest.testConsumerGroupDescribeWithNewGroupCoordinator",
                "ListGroupsRequestTest.testListGroupsWithNewConsumerGroupProtocol")),
        Map.entry(
            "looks at objects inside the broker",
            List.of(
                "ConsumerIntegrationTest.testSingleCoordinatorOwnershipAfterPartitionReassignment",
                "PlaintextConsumerTest.testAsyncConsumerQuotaMetricsNotCreatedIfNoQuotasConfigured",
                "PlaintextConsumerTest.testClassicConsumerQuotaMetricsNotCreatedIfNoQuotasConfigured",
                "ProducerIdExpirationTest.testDynamicProducerIdExpirationMs",
                "ShareConsumerTest.testRenewAcknowledgementInvalidStateRecord",
                "ShareConsumerTest.testRenewAcknowledgementNoResultInPoll",
                "ShareConsumerTest.testRenewAcknowledgementOnCommitSync",
                "ShareConsumerTest.testRenewAcknowledgementOnPoll")),
        Map.entry(
            "waits until the client has acknowledged the marker of a transaction, which the broker passes over itself",
            List.of(
                "ShareConsumerTest.testAlterReadCommittedToReadUncommittedIsolationLevelWithRejectAck",
                "ShareConsumerTest.testAlterReadCommittedToReadUncommittedIsolationLevelWithReleaseAck")),
        Map.entry(
            "expects a share group to deliver aborted records by default",
            List.of("ShareConsumerTest.testControlRecordsSkipped")),
        Map.entry(
            "expects that a standby task is closed before it becomes active, which Kafka 4.4 no longer has it do",
            List.of("RestoreIntegrationTest.shouldRecycleStateFromStandbyTaskPromotedToActiveTaskAndNotRestore")),
        Map.entry(
            "ends with a look at the client's log through log4j, which is not its logger here",
            List.of(
                "StreamsUncaughtExceptionHandlerIntegrationTest.shouldShutdownMultipleThreadApplication",
                "StreamsUncaughtExceptionHandlerIntegrationTest.shouldShutdownSingleThreadApplication")),
        Map.entry(
            "has half a minute for 2,000 replicated writes in a row, too little for the tests' build on a busy machine",
            List.of("ShareConsumerTest.testComplexShareConsumer")),
        Map.entry(
            "needs a fetch to be under way when the consumer closes, a race in the client that it loses against Apache Kafka too",
            List.of(
                "PlaintextConsumerCloseTest.testAsyncConsumerCloseWithDefaultTakesAtLeastFetchMaxWaitMs",
                "PlaintextConsumerCloseTest.testClassicConsumerCloseWithDefaultTakesAtLeastFetchMaxWaitMs")),
        Map.entry(
            "has the broker load a class of Java",
            List.of("ConsumerIntegrationTest.testRackAwareAssignment")),
        Map.entry(
            "expects the default of a setting that this node is given",
            List.of("DynamicGroupConfigIntegrationTest.testDescribeGroupConfigSynonymsWithBrokerSynonym")),
        Map.entry(
            "expects that a topic it has asked for is not there yet",
            List.of("ProducerFailureHandlingTest.testCannotSendToInternalTopic")),
        Map.entry(
            "needs a second broker",
            List.of(
                "ConsumerIntegrationTest.testLeaderEpoch",
                "DescribeConsumerGroupTest.testDescribeConsumerGroupWithoutLeaders",
                "PlaintextConsumerTest.testAsyncConsumeCoordinatorFailover",
                "PlaintextConsumerTest.testClassicConsumerCoordinatorFailover",
                "ProducerFailureHandlingTest.testNotEnoughReplicasAfterBrokerShutdown",
                "ResetConsumerGroupOffsetTest.testResetOffsetsWithOfflinePartitionNotInResetTarget",
                "ResetConsumerGroupOffsetTest.testResetOffsetsWithPartitionNoneLeader")));

    public static void main(String[] arguments) {
        new Runner(ON_CLUSTERS, LEFT_OUT, arguments).runAndExit(CLASSES);
    }
}
