import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.test.junit.RaftClusterInvocationContext;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestDescriptor;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs classes of Apache Kafka's tests, and prints a line for each test.
 *
 * <p>Its argument is a text that `Class.method` must hold. With `@2/5` behind it, the tests that hold the text are dealt
 * out to five parts, and the second runs.
 */
final class Runner {
    private final Set<String> onClusters;
    private final List<String> leftOut;
    private final String only;
    private final int part;
    private final int parts;
    /** Tests that hold the text, in the order in which JUnit finds them, which is the same in every run. */
    private final List<String> dealt = new ArrayList<>();
    private int passed;
    private int failed;

    Runner(Set<String> onClusters, Map<String, List<String>> leftOut, String[] arguments) {
        this.onClusters = onClusters;
        this.leftOut = leftOut.values().stream().flatMap(List::stream).toList();
        String[] asked = (arguments.length > 0 ? arguments[0] : "").split("[@/]");
        only = asked[0];
        part = asked.length > 1 ? Integer.parseInt(asked[1]) : 1;
        parts = asked.length > 1 ? Integer.parseInt(asked[2]) : 1;
    }

    void runAndExit(List<String> classes) {
        // Each class on its own: what one leaves behind harms no other.
        for (String name : classes) run(name);
        System.out.printf("%d passed, %d failed%n", passed, failed);
        // Clients that a failed test left open must not keep the process.
        System.exit(failed > 0 ? 1 : 0);
    }

    private void run(String name) {
        String simpleName = name.substring(name.lastIndexOf('.') + 1);
        PostDiscoveryFilter wanted = found -> FilterResult.includedIf(isWanted(found));
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(selectClass(name))
            .filters(wanted)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter(RaftClusterInvocationContext.ALL_BROKERS, String.valueOf(onClusters.contains(simpleName)))
            .build();
        LauncherFactory.create().execute(request, new TestExecutionListener() {
            private long begun;

            @Override
            public void executionStarted(TestIdentifier test) {
                begun = System.nanoTime();
            }

            @Override
            public void executionFinished(TestIdentifier test, TestExecutionResult result) {
                count(simpleName + "." + nameOf(test) + " (" + (System.nanoTime() - begun) / 1_000_000 + " ms)", test, result);
            }
        });
    }

    private boolean isWanted(TestDescriptor found) {
        if (!(found.getSource().orElse(null) instanceof MethodSource method)) return true;
        String test = method.getJavaClass().getSimpleName() + "." + method.getMethodName();
        if (!test.contains(only) || leftOut.contains(test)) return false;
        if (!dealt.contains(test)) dealt.add(test);
        return dealt.indexOf(test) % parts == part - 1;
    }

    /** The name of a run of a test with parameters does not say which test it is. */
    private static String nameOf(TestIdentifier test) {
        boolean says = !test.getDisplayName().startsWith("[");
        if (says || !(test.getSource().orElse(null) instanceof MethodSource method)) return test.getDisplayName();
        return method.getMethodName() + test.getDisplayName();
    }

    private void count(String shown, TestIdentifier test, TestExecutionResult result) {
        switch (result.getStatus()) {
            case FAILED -> {
                failed++;
                System.out.printf("not ok - %s%n", shown);
                result.getThrowable().ifPresent(failure -> failure.printStackTrace(System.out));
            }
            case SUCCESSFUL -> {
                if (!test.isTest()) return;
                passed++;
                System.out.printf("ok - %s%n", shown);
            }
            case ABORTED -> {
                // It runs in another form, or needs what one node does not have.
            }
        }
    }
}
