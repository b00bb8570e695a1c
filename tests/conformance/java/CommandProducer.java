import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer that runs the commands on its standard input, and prints one line for each. The arguments are its settings. */
public final class CommandProducer {
    private final KafkaProducer<String, String> producer;
    private final List<Future<RecordMetadata>> sends = new ArrayList<>();

    private CommandProducer(Map<String, Object> settings) {
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = new HashMap<>();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        var program = new CommandProducer(settings);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.out.println(program.run(line.split(" ")));
        }
    }

    private Object run(String[] words) throws Exception {
        switch (words[0]) {
            case "begin" -> {
                producer.initTransactions();
                producer.beginTransaction();
            }
            case "commit" -> producer.commitTransaction();
            case "send" -> sends.add(producer.send(new ProducerRecord<>(words[1], 0, null, words[2])));
            case "flush" -> {
                for (var send : sends) {
                    send.get();
                }
            }
            case "leader" -> {
                var leader = producer.partitionsFor(words[1]).get(0).leader();
                return leader == null ? -1 : leader.id();
            }
            case "metric" -> {
                return metric(words[1]);
            }
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return "ok";
    }

    private Object metric(String name) {
        return producer.metrics().values().stream()
            .filter(metric -> metric.metricName().name().equals(name) && metric.metricName().group().equals("producer-metrics"))
            .findFirst().orElseThrow().metricValue();
    }
}
