package org.apache.kafka.common.test.junit;

import java.util.List;
import java.util.function.Supplier;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import ottla.Server;

/**
 * Gives each of Apache Kafka's tests a node of Ottla.
 *
 * <p>Kafka's JUnit extension makes an object of a class of this name for each run of a test, and asks it for a
 * cluster. This class comes first on the class path, so the cluster is a {@link Node}.
 */
public final class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    /** Parameter of JUnit: `true` gives a test as many brokers as it asks for, instead of one. */
    public static final String ALL_BROKERS = "ottla.all.brokers";

    private final String test;
    private final ClusterConfig config;
    private final boolean combined;

    public RaftClusterInvocationContext(String test, ClusterConfig config, boolean combined) {
        this.test = test;
        this.config = config;
        this.combined = combined;
    }

    /** Waits for a condition, as Kafka's extension does with it too. */
    static void waitForCondition(Supplier<Boolean> condition, String what) {
        Server.until(what, condition::get);
    }

    @Override
    public String getDisplayName(int run) {
        return test + " [" + run + "]";
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        Node node = new Node(config);
        BeforeEachCallback before = context -> {
            // A test for both kinds of cluster runs on the one that has broker and controller in one process.
            Assumptions.assumeTrue(combined || config.clusterTypes().size() == 1, "the same test runs combined");
            if (context.getConfigurationParameter(ALL_BROKERS, Boolean::valueOf).orElse(false)) node.haveAllBrokers();
            if (config.isAutoStart()) node.start();
        };
        AfterEachCallback after = context -> {
            if (context.getExecutionException().isPresent()) System.out.println(node.log());
            node.stop();
        };
        return List.of(before, after, new ClusterInstanceParameterResolver(node));
    }
}
