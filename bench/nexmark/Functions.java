import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.functions.TableFunction;

/** The user-defined functions in Flink's queries. */
public final class Functions {
    private Functions() {}

    /** Counts the occurrences of an ASCII character without decoding the text. */
    public static final class CountChar extends ScalarFunction {
        private static final long serialVersionUID = 1;

        public int eval(@DataTypeHint("STRING") StringData text, String character) {
            char target = character.charAt(0);
            int count = 0;
            for (byte candidate : text.toBytes()) {
                if (candidate == target) {
                    count++;
                }
            }
            return count;
        }
    }

    /** Converts a window bound to milliseconds since the Unix epoch. */
    public static final class EpochMs extends ScalarFunction {
        private static final long serialVersionUID = 1;

        public long eval(LocalDateTime time) {
            return time.toInstant(ZoneOffset.UTC).toEpochMilli();
        }
    }

    /** Looks up a label in memory. Each line of the file has an ID, a tab and a JSON object. */
    public static final class SideInput extends TableFunction<String> {
        private static final long serialVersionUID = 1;

        private final String path;
        private transient Map<Long, String> labels;

        public SideInput(String path) {
            this.path = path;
        }

        @Override
        public void open(FunctionContext context) throws IOException {
            var mapper = new ObjectMapper();
            labels = new HashMap<>();
            for (String line : Files.readAllLines(Path.of(path))) {
                String[] fields = line.split("\t");
                labels.put(Long.valueOf(fields[0]), mapper.readTree(fields[1]).get("label").asText());
            }
        }

        public void eval(Long id) {
            String label = labels.get(id);
            if (label != null) {
                collect(label);
            }
        }
    }
}
