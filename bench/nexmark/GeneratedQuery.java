import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.eventtime.Watermark;
import org.apache.flink.api.common.eventtime.WatermarkGenerator;
import org.apache.flink.api.common.eventtime.WatermarkOutput;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.runtime.typeutils.ExternalTypeInfo;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.utils.LogicalTypeParser;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;

/**
 * A query from tests/sql-generator with its input, which runs in streaming mode.
 *
 * <p>The program answers each line of JSON on standard input with a line that has either the final
 * "rows" or an "error". The only argument is the directory of config.yaml.
 */
public record GeneratedQuery(String query, List<Source> sources) {
    private static final ObjectMapper MAPPER = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        // Only the addresses are kept, because the benchmark's tuning would delay watermarks.
        Map<String, String> settings = GlobalConfiguration.loadConfiguration(arguments[0]).toMap();
        settings.keySet().removeIf(key -> !key.matches(".*(host|address|port|time-zone|parallelism.default)"));
        var requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            var response = MAPPER.readValue(line, GeneratedQuery.class).run(Configuration.fromMap(settings));
            System.out.println(MAPPER.writeValueAsString(response));
        }
        System.exit(0);
    }

    private Map<String, Object> run(Configuration configuration) {
        var environment = StreamExecutionEnvironment.createLocalEnvironment(configuration);
        var tables = StreamTableEnvironment.create(environment);
        sources.forEach(source -> source.register(environment, tables));
        String stage = "cannot plan";
        try {
            TableResult result = tables.executeSql(query);
            stage = "fails to run";
            List<List<Object>> rows = new ArrayList<>();
            result.collect().forEachRemaining(change -> apply(change, rows));
            return Map.of("rows", rows);
        } catch (RuntimeException | AssertionError error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            return Map.of("error", "Flink " + stage + " it: " + (cause.getMessage() == null ? cause : cause.getMessage()));
        }
    }

    private static void apply(Row change, List<List<Object>> rows) {
        List<Object> row = new ArrayList<>();
        for (int index = 0; index < change.getArity(); index++) {
            Object value = change.getField(index);
            row.add(value instanceof LocalDateTime time ? time.toInstant(ZoneOffset.UTC).toEpochMilli() : value);
        }
        if (change.getKind() == RowKind.INSERT || change.getKind() == RowKind.UPDATE_AFTER) {
            rows.add(row);
        } else {
            rows.remove(row);
        }
    }

    /**
     * A stream.
     *
     * @param type the row type in SQL, whose last column is the watermark that follows the row
     * @param time the name of the time column
     */
    public record Source(String name, String type, String time, List<List<JsonNode>> rows) {
        void register(StreamExecutionEnvironment environment, StreamTableEnvironment tables) {
            DataType rowType = DataTypes.of(LogicalTypeParser.parse(type, Source.class.getClassLoader()));
            List<Row> input = new ArrayList<>();
            for (List<JsonNode> values : rows) {
                var row = new Row(values.size());
                for (int index = 0; index < values.size(); index++) {
                    row.setField(index, convert(values.get(index), rowType.getChildren().get(index)));
                }
                input.add(row);
            }
            TypeInformation<Row> information = ExternalTypeInfo.of(rowType);
            WatermarkStrategy<Row> watermarks = context -> new LastColumn();
            var stream = environment.fromData(input, information).assignTimestampsAndWatermarks(watermarks);
            tables.createTemporaryView(name, stream, Schema.newBuilder().watermark(time, "SOURCE_WATERMARK()").build());
        }

        private static Object convert(JsonNode value, DataType type) {
            if (type.getConversionClass() == LocalDateTime.class) {
                return LocalDateTime.ofInstant(Instant.ofEpochMilli(value.asLong()), ZoneOffset.UTC);
            }
            return MAPPER.convertValue(value, type.getConversionClass());
        }
    }

    private static final class LastColumn implements WatermarkGenerator<Row> {
        @Override
        public void onEvent(Row row, long timestamp, WatermarkOutput output) {
            output.emitWatermark(new Watermark(row.<Long>getFieldAs(row.getArity() - 1)));
        }

        @Override
        public void onPeriodicEmit(WatermarkOutput output) {}
    }
}
