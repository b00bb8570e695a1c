import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.runtime.execution.ExecutionState;
import org.apache.flink.runtime.executiongraph.AccessExecutionGraph;
import org.apache.flink.runtime.executiongraph.AccessExecutionVertex;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;

/**
 * A local Flink cluster that runs one {@link SqlJob} for each line of JSON on standard input.
 *
 * <p>It prints READY after startup, RUNNING when all tasks of a job are initialized, and FINISHED
 * when the job ends. It exits if a job fails. The only argument is the directory of config.yaml.
 */
public final class FlinkSession {
    private static final long POLL_INTERVAL_MS = 10;
    private static final long JOB_TIMEOUT_MINUTES = 30;

    private FlinkSession() {}

    public static void main(String[] arguments) {
        // The cluster's threads would keep the JVM alive after this method returns.
        try {
            serve(GlobalConfiguration.loadConfiguration(arguments[0]));
            System.exit(0);
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void serve(Configuration configuration) throws Exception {
        Path checkpoints = Path.of(System.getProperty("java.io.tmpdir"), "checkpoints");
        configuration.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, checkpoints.toUri().toString());
        var cluster = new MiniCluster(new MiniClusterConfiguration.Builder().setConfiguration(configuration).build());
        cluster.start();
        System.out.println("READY");

        var mapper = new ObjectMapper();
        var requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            JobGraph job = mapper.readValue(line, SqlJob.class).plan(configuration);
            // The job must not pay for the garbage of the planner or of earlier jobs.
            System.gc();
            run(cluster, job);
        }
        cluster.close();
    }

    private static void run(MiniCluster cluster, JobGraph job) throws Exception {
        cluster.submitJob(job).get();
        CompletableFuture<JobResult> result =
                cluster.requestJobResult(job.getJobID()).orTimeout(JOB_TIMEOUT_MINUTES, TimeUnit.MINUTES);
        while (!result.isDone() && !isInitialized(cluster.getExecutionGraph(job.getJobID()).get())) {
            Thread.sleep(POLL_INTERVAL_MS);
        }
        System.out.println("RUNNING");
        // The conversion throws the cause if the job failed.
        result.get().toJobExecutionResult(FlinkSession.class.getClassLoader());
        System.out.println("FINISHED");
    }

    /** Returns whether every task has compiled its generated code and opened its state. */
    private static boolean isInitialized(AccessExecutionGraph graph) {
        boolean hasTasks = false;
        for (AccessExecutionVertex task : graph.getAllExecutionVertices()) {
            ExecutionState state = task.getExecutionState();
            if (state != ExecutionState.RUNNING && state != ExecutionState.FINISHED) {
                return false;
            }
            hasTasks = true;
        }
        return hasTasks;
    }
}
