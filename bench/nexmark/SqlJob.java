import java.util.List;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.Table;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.types.DataType;

/**
 * A query whose results are written to a topic as JSON.
 *
 * @param script statements that end with semicolons; the last statement is the query
 * @param topic the output topic
 * @param key the primary key of an updating result, or empty for an append-only result
 * @param producer the settings of the sink's producer
 * @param sideInput the path of the file that {@link Functions.SideInput} loads
 */
public record SqlJob(String script, String topic, List<String> key, Map<String, String> producer, String sideInput) {
    JobGraph plan(Configuration configuration) {
        var environment = new StreamExecutionEnvironment(configuration);
        var settings = EnvironmentSettings.newInstance().withConfiguration(configuration).build();
        var tables = StreamTableEnvironment.create(environment, settings);
        tables.createTemporarySystemFunction("COUNT_CHAR", new Functions.CountChar());
        tables.createTemporarySystemFunction("EPOCH_MS", new Functions.EpochMs());
        tables.createTemporarySystemFunction("SIDE_INPUT", new Functions.SideInput(sideInput));

        List<String> statements = List.of(script.strip().split(";"));
        int last = statements.size() - 1;
        statements.subList(0, last).forEach(tables::executeSql);
        Table query = tables.sqlQuery(statements.get(last));
        tables.createStatementSet().addInsert(sink(query), query).attachAsDataStream();
        return environment.getStreamGraph().getJobGraph();
    }

    private TableDescriptor sink(Table query) {
        TableDescriptor.Builder sink = key.isEmpty() ? TableDescriptor.forConnector("kafka") : upsertSink();
        producer.forEach((name, value) -> sink.option("properties." + name, value));
        return sink.schema(schema(query))
                .option("topic", topic)
                .option("sink.delivery-guarantee", "exactly-once")
                .option("sink.transactional-id-prefix", topic)
                .option("properties.transaction.timeout.ms", "900000")
                .option("value.format", "json")
                .option("value.json.encode.decimal-as-plain-number", "true")
                .build();
    }

    /** Returns a sink that combines updates to the same key, as Ottla's record cache does. */
    private static TableDescriptor.Builder upsertSink() {
        return TableDescriptor.forConnector("upsert-kafka")
                .option("key.format", "json")
                .option("sink.buffer-flush.interval", "2 s")
                .option("sink.buffer-flush.max-rows", "50000");
    }

    /** Returns the query's columns, with the primary key of an updating result. */
    private Schema schema(Table query) {
        Schema.Builder schema = Schema.newBuilder();
        for (Column column : query.getResolvedSchema().getColumns()) {
            String name = column.getName();
            DataType type = column.getDataType();
            schema.column(name, key.contains(name) ? type.notNull() : type);
        }
        if (!key.isEmpty()) {
            schema.primaryKey(key);
        }
        return schema.build();
    }
}
